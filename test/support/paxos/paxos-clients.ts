import { type Dot, sameDot } from '../../../src/core/causality/dot.ts';
import type { Sibling } from '../../../src/core/causality/sibling-list.ts';
import { NO_TIMESTAMP, type Timestamp, timestampAt } from '../../../src/core/causality/timestamp.ts';
import type { ObjectKey } from '../../../src/core/ids.ts';
import { DELETE, type Delete, type Put } from '../../../src/core/key-change.ts';
import { TIMEOUT_MS_MAX } from '../../../src/core/timeout.ts';
import { GENERATED_PREFIX } from '../../../src/core/versions/receipt.ts';
import { decodeVersion, headOf } from '../../../src/core/versions/version.ts';
import { receiptsIn } from '../../../src/features/linearizable/paxos/linearizable-receipts.ts';
import {
  hasClientKey,
  type LinearizableWrite,
  writeDotOf,
} from '../../../src/features/linearizable/paxos/linearizable-write.ts';
import type { ProposerReply } from '../../../src/features/linearizable/proposer/key-queues.ts';
import type { OutcomeListener } from '../../../src/replication/coordinator/api.ts';
import type { Held, RegisterInput, RegisterOutput } from '../../simulator/linearizability/linearizable-register.ts';
import type { Operation } from '../../simulator/linearizability/model.ts';
import type { Dice } from '../../simulator/world/chance.ts';
import { swapFor } from '../paxos.ts';

const MINUTE_MS = 60_000;

type Record = {
  -readonly [K in keyof Operation<RegisterInput, RegisterOutput>]: Operation<RegisterInput, RegisterOutput>[K];
};

export interface Client {
  readonly key: ObjectKey;
  readonly write: LinearizableWrite | undefined;
  readonly record: Record;
  /** A request of it may have been carried out, or may still be. */
  mayHaveBegun: boolean;
  /** Undefined for a read. */
  readonly origin: Timestamp | undefined;
  /** Takes the results in place of the client, if a node has handed the write to several owners. */
  readonly sender?: OutcomeListener<ProposerReply>;
  /** How often it is under way. */
  open: number;
  /** When it sent its request for the first time, by the clock of the node that got it. */
  readonly sent: Timestamp;
  /** No request of it is under way after that. A write with a name may come again for some minutes. */
  readonly endMs: number;
  /** Other writes name it although nobody was told of it. Sent again, it could get another name. */
  readonly isFollowed: boolean;
}

/** What an owner has of a key. */
type Found = readonly [Sibling | undefined];

/** What clients ask, and what they are told. */
export class Clients {
  private readonly all: Client[] = [];
  private readonly ends: { readonly key: ObjectKey; readonly record: Record }[] = [];
  /** Values that clients were shown, with the write that they name in a condition. */
  private shown: { readonly key: ObjectKey; readonly value: string; readonly dot: Dot }[] = [];
  private unknown: Client[] = [];
  /** The dots of each write, by its idempotency key. */
  private readonly applied = new Map<string, readonly Dot[]>();
  private time = 0;
  private writes = 0;
  answered = 0;

  /** `sentMs`: the time at the node that a client happens to ask. */
  constructor(
    private readonly dice: Dice,
    private readonly nowMs: () => number,
    private readonly sentMs: () => number,
    /** Writes have no `Idempotency-Key`, and half of them are deletes. */
    private readonly areBrief: boolean,
  ) {}

  /**
   * What was asked of the key and told. A write that is known not to have been carried out is left out, so that the
   * check fails if it was.
   */
  historyOf(key: ObjectKey): readonly Operation<RegisterInput, RegisterOutput>[] {
    const asked = this.all.filter(
      (one) => one.key === key && (one.record.returned !== undefined || one.mayHaveBegun || one.open > 0),
    );
    return [...asked, ...this.ends.filter((one) => one.key === key)].map(({ record }) => record);
  }

  /** One that does not know what became of its write, and asks again. */
  retried(): Client | undefined {
    const { dice } = this;
    this.unknown = this.unknown.filter(({ endMs }) => this.nowMs() < endMs);
    const client = this.unknown.length > 0 && dice.chance(0.4) ? dice.pick(this.unknown) : undefined;
    this.unknown = this.unknown.filter((one) => one !== client);
    return client;
  }

  reading(key: ObjectKey): Client {
    return this.begin(key, { kind: 'read' }, undefined);
  }

  /** A new write, in place of what was found there. Left out: whatever is there. */
  writing(key: ObjectKey, found?: Found): Client {
    const name = `v${++this.writes}`;
    const change = { kind: 'put', value: Uint8Array.from(Buffer.from(name)), contentType: '', meta: [] } as const;
    return this.changing(key, name, change, found);
  }

  deleting(key: ObjectKey, found: Found): Client {
    return this.changing(key, `v${++this.writes}`, DELETE, found);
  }

  private changing(key: ObjectKey, name: string, change: Put | Delete, found: Found | undefined): Client {
    const to = change.kind === 'put' ? name : null;
    const idempotencyKey = this.areBrief ? GENERATED_PREFIX + name : name;
    const common = { change, ttlMs: undefined, idempotencyKey, tag: this.writes };
    const [present] = found ?? [];
    const is = present === undefined ? null : heldIn(present);
    if (found === undefined)
      return this.begin(key, { kind: 'write', to, when: 'always' }, { ...common, condition: undefined });
    if (present === undefined || is === null)
      return this.begin(key, { kind: 'write', to, when: 'absent' }, { ...common, condition: { kind: 'absent' } });
    const condition = { kind: 'written-by', dots: [writeDotOf(present)] } as const;
    return this.begin(key, { kind: 'write', to, when: { is } }, { ...common, condition }, true);
  }

  drawn(key: ObjectKey): Client {
    const { dice } = this;
    if (dice.chance(0.35)) return this.reading(key);
    const name = `v${++this.writes}`;
    const isDelete = dice.chance(this.areBrief ? 0.5 : 0.25);
    const ttlMs = !isDelete && dice.chance(0.15) ? 5 * MINUTE_MS : undefined;
    const value = Uint8Array.from(Buffer.from(name));
    const change = isDelete ? { kind: 'delete' as const } : { kind: 'put' as const, value, contentType: '', meta: [] };
    const to = isDelete ? null : name;
    if (ttlMs !== undefined) {
      const input = { kind: 'expire', value: name } as const;
      this.ends.push({ key, record: { process: name, input, calledAt: this.time++, returned: undefined } });
    }
    const idempotencyKey = this.areBrief ? GENERATED_PREFIX + name : name;
    const common = { change, ttlMs, idempotencyKey, tag: this.writes };
    const shown = this.shown.filter((one) => one.key === key);
    const known = shown.length > 0 ? shown[dice.whole(Math.max(0, shown.length - 3), shown.length - 1)] : undefined;
    const x = dice.next();
    if (x < 0.4 && known !== undefined) {
      const condition = { kind: 'written-by', dots: [known.dot] } as const;
      return this.begin(key, { kind: 'write', to, when: { is: known.value } }, { ...common, condition });
    }
    if (x < 0.75 && !isDelete)
      return this.begin(key, { kind: 'write', to, when: 'absent' }, { ...common, condition: { kind: 'absent' } });
    if (x < 0.85)
      return this.begin(key, { kind: 'write', to, when: 'present' }, { ...common, condition: { kind: 'present' } });
    if (!isDelete && this.writes % 2 === 0)
      return this.begin(key, { kind: 'swap', to: name }, { ...common, change: swapFor(name), condition: undefined });
    return this.begin(key, { kind: 'write', to, when: 'always' }, { ...common, condition: undefined });
  }

  private begin(
    key: ObjectKey,
    input: RegisterInput,
    write: LinearizableWrite | undefined,
    isFollowed = false,
  ): Client {
    const record: Record = { process: this.all.length, input, calledAt: this.time++, returned: undefined };
    const isNamed = write?.idempotencyKey.startsWith(GENERATED_PREFIX) === false;
    const endMs = this.nowMs() + (isNamed ? 8 * MINUTE_MS : TIMEOUT_MS_MAX);
    const sent = timestampAt(this.sentMs());
    const client = {
      key,
      write,
      record,
      mayHaveBegun: false,
      open: 0,
      // Every third client does not tell the age of its retries.
      sent: isNamed && this.all.length % 3 === 0 ? NO_TIMESTAMP : sent,
      origin: write !== undefined ? sent : undefined,
      endMs,
      isFollowed,
    };
    this.all.push(client);
    return client;
  }

  ended(client: Client, outcome: RegisterOutput | 'unknown' | 'not applied'): void {
    client.open--;
    // What has changed nothing leaves no receipt: it may still be carried out the other time.
    const mayChange = client.open > 0 && (outcome === 'not applied' || !leavesReceipt(client, outcome));
    if (mayChange) client.mayHaveBegun = true;
    else if (typeof outcome === 'object') {
      this.answered++;
      client.record.returned ??= { at: this.time++, output: outcome };
    } else if (client.write !== undefined) {
      if (outcome === 'unknown') client.mayHaveBegun = true;
      if (!client.isFollowed) this.unknown.push(client);
    }
  }

  /**
   * The output of a write whose condition did not hold for `value`. Some conditions name a version that the world has
   * found at one owner. If that has lost, another attempt may have written the same value under another dot. The model
   * knows only values, so there the refusal counts as a read.
   */
  refused({ write, record }: Client, value: Held): RegisterOutput {
    const { input } = record;
    const dots = write?.condition?.kind === 'written-by' ? write.condition.dots : [];
    const namesValue = input.kind === 'write' && typeof input.when === 'object' && input.when.is === value;
    const chosen = [...this.shown.map(({ dot }) => dot), ...[...this.applied.values()].flat()];
    if (!namesValue || chosen.some((one) => dots.some((dot) => sameDot(dot, one)))) return { kind: 'unmet' };
    record.input = { kind: 'read' };
    return { kind: 'value', value };
  }

  /** The receipts of a chosen version are of writes that were applied. */
  chosen(version: Sibling): void {
    for (const { idempotencyKey, dot } of receiptsIn(version)) {
      const dots = this.applied.get(idempotencyKey) ?? [];
      if (!dots.some((one) => sameDot(one, dot))) this.applied.set(idempotencyKey, [...dots, dot]);
    }
  }

  /** Reads may not show that a write was applied twice, or although its client was told the opposite. */
  get wronglyApplied(): string | undefined {
    for (const { write, record, mayHaveBegun, open } of this.all) {
      if (write === undefined || hasClientKey(write)) continue;
      const count = this.applied.get(write.idempotencyKey)?.length ?? 0;
      const { returned } = record;
      const isDenied =
        returned === undefined
          ? !mayHaveBegun && open === 0
          : returned.output.kind === 'unmet' || record.input.kind === 'read';
      if (count > (isDenied ? 0 : 1)) return `${write.idempotencyKey.slice(1)} was applied ${count} times`;
    }
    return undefined;
  }

  learned(key: ObjectKey, present: Sibling | undefined): Held {
    const value = present === undefined ? null : heldIn(present);
    if (present === undefined || value === null) return null;
    const dot = writeDotOf(present);
    if (!this.shown.some((one) => sameDot(one.dot, dot))) this.shown.push({ key, value, dot });
    return value;
  }
}

const heldIn = ({ version }: Sibling): Held =>
  headOf(version).isTombstone ? null : Buffer.from(decodeVersion(version).value).toString();

const leavesReceipt = ({ write }: Client, outcome: RegisterOutput | 'unknown'): boolean =>
  write?.change.kind === 'update' ||
  (typeof outcome === 'object' &&
    outcome.kind === 'written' &&
    write !== undefined &&
    (write.change.kind === 'put' || hasClientKey(write)));
