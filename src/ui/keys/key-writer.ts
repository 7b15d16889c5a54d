/** Optimistic concurrency control for one key, and retries that are applied once. */

import type { CrdtType } from '../../core/versions/version.ts';
import { Problem, wordsOf } from '../api.ts';
import { type Draft, fieldsOf, isHeldBy, withPresentExpiry } from './draft.ts';
import { type Address, conditionOf, inspectKey, isSameValue, newName, operate, type Seen } from './key-client.ts';
import type { Operation } from './value-text.ts';

/** Reads from a single replica may miss the latest write. */
const QUORUM = '?r=quorum';

export class KeyWriter {
  /** The latest write, until it has succeeded. If the user repeats it, it gets the same idempotency key. */
  private unconfirmed: { readonly intent: string; readonly name: string } | undefined;

  constructor(private readonly address: Address) {}

  /**
   * Replaces `seen` by the draft, or deletes it without one. If others have changed the key since, nothing is written,
   * and the current state is returned. A change between the two requests becomes a sibling, or makes the write fail in a
   * linearizable bucket; it is lost only with last write wins.
   */
  async change(seen: Seen, draft: Draft | undefined): Promise<Seen | undefined> {
    const current = await inspectKey(this.address, QUORUM);
    if (!isSameValue(current, seen)) {
      // These two are no conflicts, and are what an attempt leaves whose response was lost.
      if (draft === undefined && !exists(current)) return undefined;
      if (draft === undefined || !isHeldBy(current.versions, draft)) return current;
    }
    const fields = draft && fieldsOf(withPresentExpiry(draft, seen.versions, current.versions));
    const item = { op: draft === undefined ? 'delete' : 'put', ...fields, ...conditionOf(current) };
    try {
      await this.write(item, item);
      return undefined;
    } catch (error) {
      if (error instanceof Problem && error.status === 412) return inspectKey(this.address);
      throw error;
    }
  }

  /**
   * Applies an operation to a CRDT, and keeps its expiry time. Concurrent changes are merged: elements that `seen` does
   * not contain are not removed. `check` may reject by throwing, based on the state just before.
   */
  async update(type: CrdtType, operation: Operation, seen: Seen, check?: (current: Operation) => void): Promise<void> {
    const { versions } = await inspectKey(this.address, QUORUM);
    const current = versions.find((one) => one.type === type);
    if (current === undefined && seen.versions.length > 0)
      throw new Error('Meanwhile it has expired, or somebody else has deleted it. Nothing was changed.');
    check?.(current?.operation ?? {});
    const { context } = seen;
    const expiry = current && { expires: current.expires ?? 'never' };
    // Others may have undone any other operation since its first attempt, so its repetition must be applied anew.
    const asked = JSON.stringify(operation).includes('"increment":') ? operation : { name: newName() };
    await this.write({ op: 'update', type, operation, ...(context && { context }), ...expiry }, asked);
  }

  /** `asked`: the part of the item by which a repetition is recognised. */
  private async write(item: object, asked: object): Promise<void> {
    const { bucket, key } = this.address;
    const intent = JSON.stringify(asked);
    if (this.unconfirmed?.intent !== intent) this.unconfirmed = { intent, name: newName() };
    try {
      await operate(bucket, { ...item, key, idempotencyKey: this.unconfirmed.name }, []);
    } catch (error) {
      if (mayBeApplied(error))
        throw new Error(
          `${wordsOf(error)} The change may have been applied. If you repeat it now, it does not count twice.`,
        );
      // A mismatch means that an earlier attempt was applied, with another context or expiry.
      if (!(error instanceof Problem && error.code === 'idempotency-mismatch')) throw error;
    }
    this.unconfirmed = undefined;
  }
}

export const exists = ({ versions, tooLarge }: Seen): boolean => versions.length > 0 || tooLarge !== undefined;

/** The error of a proxy has no outcome. */
function mayBeApplied(error: unknown): boolean {
  if (!(error instanceof Problem)) return true;
  const { outcome } = error.document;
  return outcome === undefined ? error.status >= 500 : outcome === 'unknown';
}
