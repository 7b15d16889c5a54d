import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../../test/support/rpc-ports.ts';
import { totalsOfHead } from '../../../core/pages/head.ts';
import { MissingPages, type PageSource } from '../../../core/pages/page.ts';
import { decodeHead, encodeHead, referencesOfHead, referencesOfPage } from './page-format.ts';
import { Tree } from './tree.ts';

/** A tree that is stored and read again after each change. */
class StoredTree implements PageSource {
  readonly pages = new Map<string, Uint8Array>();
  head: Uint8Array = new Uint8Array();
  tree = Tree.EMPTY;
  reads = 0;
  writtenBytes = 0;
  private ids = 0;

  read(name: string): Uint8Array {
    this.reads++;
    const bytes = this.pages.get(name);
    if (bytes === undefined) throw new MissingPages([name]);
    return bytes;
  }

  store(tree: Tree): void {
    const head = { contentBytes: tree.bytes, generation: 'g', note: '', trees: [tree] };
    const { value, pages } = encodeHead(head, () => String(this.ids++));
    for (const { name, bytes } of pages) {
      this.pages.set(name, bytes);
      this.writtenBytes += bytes.length;
    }
    this.head = value;
    this.tree = decodeHead(value, this).trees[0] as Tree;
  }

  /** The names of the reachable pages, level by level. */
  levels(): string[][] {
    const levels: string[][] = [];
    for (let level = referencesOfHead(this.head); level.length > 0; ) {
      levels.push(level.map(({ name }) => name));
      level = level.flatMap(({ name }) => referencesOfPage({ name, bytes: this.read(name) }));
    }
    return levels;
  }
}

const keyOf = (number: number): string => String(number).padStart(7, '0');

function filled(size: number, value = 'v'.repeat(20)): StoredTree {
  const stored = new StoredTree();
  const keys = Array.from({ length: size }, (_, index) => keyOf(index));
  stored.store(Tree.of(keys, new Array(size).fill(value)));
  return stored;
}

describe('a stored tree', () => {
  it.each([1, 2])('agrees with a sorted array while it grows and shrinks, seed %i', (seed) => {
    const { next: random } = seededRandom(seed);
    const below = (bound: number): number => Math.floor(random() * bound);
    const stored = new StoredTree();
    let model = new Map<string, string>();
    const sorted = () => [...model].sort(([one], [other]) => (one < other ? -1 : 1));
    let height = 0;
    for (let step = 0; step < 900; step++) {
      const removedShare = step < 450 ? 0.2 : 0.95;
      const start = below(4000);
      const isRun = random() < 0.3;
      const changes = new Map<string, string | undefined>();
      for (let left = below(step % 10 === 0 ? 300 : 12); left >= 0; left--) {
        const value = String(step).padEnd(random() < 0.005 ? 20_000 : below(1200), '\xff');
        changes.set(keyOf(isRun ? start + left : below(4000)), random() < removedShare ? undefined : value);
      }
      stored.store(stored.tree.with(changes));
      for (const [key, value] of changes) value === undefined ? model.delete(key) : model.set(key, value);
      if (step % 150 === 149) {
        const [from, to] = [below(model.size / 4), model.size - below(model.size / 4)];
        stored.store(stored.tree.trimmed(from, to));
        model = new Map(sorted().slice(from, to));
      }
      const probe = keyOf(below(4000));
      expect(stored.tree.get(probe)).toBe(model.get(probe));
      expect(stored.tree.size).toBe(model.size);
      if (step % 30 !== 29) continue;
      const all = sorted();
      const from = below(all.length);
      expect(stored.tree.slice(0, all.length).join() === all.join()).toBe(true);
      expect(stored.tree.slice(from, from + 5)).toEqual(all.slice(from, from + 5));
      expect(stored.tree.positionOf(probe)).toBe(all.filter(([key]) => key < probe).length);
      expect(stored.tree.bytes).toBe(all.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0));
      expect(totalsOfHead(stored.head).pages).toBe(stored.levels().flat().length);
      height = Math.max(height, stored.levels().length);
    }
    expect(height).toBeGreaterThanOrEqual(3);
  });

  it('reads one page of each level for a key or a position', () => {
    const stored = filled(100_000);
    const height = stored.levels().length;
    for (const read of [
      () => stored.tree.get(keyOf(5)),
      () => stored.tree.positionOf('005'),
      () => stored.tree.slice(70_000, 70_001),
    ]) {
      stored.reads = 0;
      read();
      expect(stored.reads).toBe(height);
    }
    expect(height).toBe(4);
  });

  it('shares the rewrite of a page among many random changes, and keeps its head small', () => {
    const stored = filled(100_000);
    const { next: random } = seededRandom(1);
    stored.writtenBytes = 0;
    let headBytes = 0;
    for (let step = 0; step < 10_000; step++) {
      stored.store(stored.tree.with(new Map([[keyOf(Math.floor(random() * 100_000)), keyOf(step)]])));
      headBytes = Math.max(headBytes, stored.head.length);
    }
    expect(stored.writtenBytes / 10_000).toBeLessThan(1000);
    expect(headBytes).toBeLessThan(2000);
  });

  it('is trimmed without reading what it drops, and loses its levels', () => {
    const stored = filled(100_000);
    stored.reads = 0;
    stored.store(stored.tree.trimmed(50_000, 50_010));
    expect(stored.reads).toBeLessThan(12);
    expect(stored.levels()).toHaveLength(1);
    expect(stored.tree.slice(9, 20)).toEqual([[keyOf(50_009), 'v'.repeat(20)]]);
  });

  it('names many missing pages at once', () => {
    const stored = filled(3000);
    const leaves = stored.levels().at(-1) ?? [];
    for (const name of leaves) stored.pages.delete(name);
    expect(() => stored.tree.slice(0, 3000)).toThrow(expect.objectContaining({ names: leaves }));
  });
});
