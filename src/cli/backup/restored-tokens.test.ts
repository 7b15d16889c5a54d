import { expect, it } from 'vitest';
import { restoredTokensNotice } from './restored-tokens.ts';

const rules = { read: [], write: [], metrics: true, admin: false };
const tokens = (count: number) =>
  Array.from({ length: count }, (_, i) => ({ id: `${i}`, name: `t${i}`, digest: '', rules }));

it('names the tokens, and how to be rid of them', () => {
  expect(restoredTokensNotice({ tokens: [], isClosed: true }, 'restore')).toBe('');
  expect(restoredTokensNotice({ tokens: tokens(2), isClosed: true }, 'restore')).toBe(
    `These tokens work, even if they were removed since: t0, t1.
Remove them with \`quorate token remove NAME\`, or leave out all with \`quorate restore --without-tokens\`.
`,
  );
  expect(restoredTokensNotice({ tokens: tokens(30), isClosed: false }, 'recover')).toMatch(
    /t19 and 10 more\.\n.*recover --without-tokens.*\nThe cluster is unsecured, as it was then\./,
  );
});
