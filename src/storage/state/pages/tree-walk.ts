/** Follows one of LMDB's trees from its root. The caller loads the pages, so it decides whether to wait for them. */
import { DecodeError } from '../../../core/bytes.ts';
import { isBefore } from '../state-format.ts';
import type { LeafNode, TreePage } from './tree-page.ts';

/** Ends the descent if damaged or reused pages form a cycle. */
const DEPTH_MAX = 16;

/** The nodes of a page that a walk has yet to visit: `left` of them, after the one at `index`. */
interface Span {
  readonly page: TreePage;
  index: number;
  left: number;
}

/**
 * Visits the pages that may have keys of a range, depth first. The caller passes each of {@link pages} to {@link enter}
 * before it takes the next. Errors: DecodeError for a cycle; RangeError for a node outside its page.
 */
export class TreeWalk {
  /** The branches above the current page. */
  private readonly path: Span[] = [];
  private readonly step: 1 | -1;

  constructor(
    private readonly root: number | undefined,
    /** The end is excluded. Without bounds no key is compared, so a damaged one hides no other. */
    private readonly bounds?: readonly [start: Uint8Array, end: Uint8Array],
    isReverse = false,
  ) {
    this.step = isReverse ? -1 : 1;
  }

  *pages(): Generator<number, void> {
    const { root, path } = this;
    if (root !== undefined) yield root;
    for (let span = path.at(-1); span !== undefined; span = path.at(-1)) {
      if (span.left > 0) yield span.page.child(this.advance(span));
      else path.pop();
    }
  }

  /** Returns the nodes of a leaf that are within the bounds, and none for a branch. */
  enter(page: TreePage): Iterable<LeafNode> {
    const { bounds, path, step } = this;
    checkDepth(path.length);
    const first = bounds === undefined ? 0 : page.indexOf(bounds[0]);
    const last = bounds === undefined ? page.count - 1 : page.indexOf(bounds[1]);
    const span = { page, index: (step === 1 ? first : last) - step, left: last - first + 1 };
    if (page.isLeaf) return this.nodesIn(span);
    path.push(span);
    return [];
  }

  /** Up to `count` pages that the walk will visit after the current one, and that have the same parent. */
  siblings(count: number): readonly number[] {
    const span = this.path.at(-1);
    if (span === undefined) return [];
    const { page, index, left } = span;
    return Array.from({ length: Math.min(count, left) }, (_, i) => page.child(index + (i + 1) * this.step));
  }

  /** The key under which its parent has the current page. Undefined for the root, and for a first child. */
  get branchKey(): Uint8Array | undefined {
    const span = this.path.at(-1);
    return span === undefined || span.index === 0 ? undefined : span.page.key(span.index);
  }

  private *nodesIn(span: Span): Generator<LeafNode, void> {
    const { bounds } = this;
    while (span.left > 0) {
      const node = span.page.node(this.advance(span));
      if (bounds === undefined || (!isBefore(node.key, bounds[0]) && isBefore(node.key, bounds[1]))) yield node;
    }
  }

  private advance(span: Span): number {
    span.left--;
    span.index += this.step;
    return span.index;
  }
}

/** The leaf that would have the key. It keeps no path, and so allocates nothing: every cold read comes here. */
export function leafOf(root: number, key: Uint8Array, load: (number: number) => TreePage): TreePage {
  let page = load(root);
  for (let depth = 1; !page.isLeaf; depth++) {
    checkDepth(depth);
    page = load(page.child(page.indexOf(key)));
  }
  return page;
}

function checkDepth(depth: number): void {
  if (depth >= DEPTH_MAX) throw new DecodeError('its pages form a cycle');
}
