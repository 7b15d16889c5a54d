/** Spelling suggestion: the known name closest to a mistyped word, ignoring case. Undefined if none is similar. */
export function nearestWord(word: string, known: readonly string[]): string | undefined {
  const [best] = known
    .map((name) => ({ name, edits: editsBetween(word.toLowerCase(), name.toLowerCase()) }))
    .filter(({ name, edits }) => edits * 2 <= Math.max(word.length, name.length))
    .sort((a, b) => a.edits - b.edits);
  return best?.name;
}

/** Levenshtein distance. */
export function editsBetween(a: string, b: string): number {
  // One row of the matrix: the distances from the prefix of `a` so far to each prefix of `b`.
  let edits = Array.from({ length: b.length + 1 }, (_, i) => i);
  for (const letter of a.split('')) {
    const next = [(edits[0] ?? 0) + 1];
    for (let i = 1; i <= b.length; i++) {
      const replaced = (edits[i - 1] ?? 0) + (b[i - 1] === letter ? 0 : 1);
      next.push(Math.min(replaced, (edits[i] ?? 0) + 1, (next[i - 1] ?? 0) + 1));
    }
    edits = next;
  }
  return edits[b.length] ?? 0;
}
