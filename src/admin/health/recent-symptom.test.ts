import { beforeEach, expect, it } from 'vitest';
import { RecentSymptom } from './recent-symptom.ts';

let symptom: RecentSymptom;
beforeEach(() => {
  symptom = new RecentSymptom(500);
});

const SECOND = 1000;

it('needs one bad case in ten, through more than ten seconds', () => {
  for (let s = 0; s < 40; s++) symptom.note(s % 10 === 0 ? 700 + s : 3, s * SECOND);
  expect(symptom.worst(40 * SECOND)).toBe(730);
  for (let s = 40; s < 50; s++) symptom.note(3, s * SECOND);
  expect(symptom.worst(50 * SECOND)).toBe(0);
});

it('takes no notice of a pause, of a burst, or of silence', () => {
  expect(symptom.worst(0)).toBe(0);
  symptom.note(30_000, 31 * SECOND);
  expect(symptom.worst(32 * SECOND)).toBe(0);
  for (let i = 0; i < 100; i++) symptom.note(5000, 35 * SECOND);
  expect(symptom.worst(36 * SECOND)).toBe(0);
});

it('tells of a node with little to do, too, and is over after a minute', () => {
  for (const s of [0, 15, 30]) symptom.note(2000, s * SECOND);
  expect(symptom.worst(31 * SECOND)).toBe(2000);
  expect(symptom.worst(59 * SECOND)).toBe(2000);
  expect(symptom.worst(61 * SECOND)).toBe(0);
  expect(symptom.worst(10_000 * SECOND)).toBe(0);
});
