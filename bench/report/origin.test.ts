import { expect, it } from 'vitest';
import { commandOf } from './origin.ts';

it('tells what was measured, and not where the report went', () => {
  expect(commandOf(['--full', '--json', 'a.json', '--seconds', '20', '--html=b.html'])).toBe(
    'quorate bench --full --seconds 20',
  );
});
