import type { BucketChanges } from '../../client/admin/property-change.ts';
import { ClientError } from '../../client/client-error.ts';
import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { isWithin, levelWord } from '../../core/quorum/quorum-spec.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { hasKeys } from '../data/has-keys.ts';
import { reportDelay } from '../data/key-errors.ts';
import { ownCommand, say } from '../terminal.ts';

type Properties = Readonly<Record<string, unknown>>;

/** One property of the dump, and the key of the first line with that value. The line of an empty dump has no key. */
interface Noted {
  readonly name: string;
  readonly value: unknown;
  readonly key: string | undefined;
}

const QUORUMS: readonly string[] = ['r', 'w', 'writeR'];
/** They are set after the keys. */
export const LIMITS: readonly string[] = ['valueBytes', 'quotaBytes'];

interface Outcome {
  /** The bucket's own properties afterwards, with the limits that it will get. */
  readonly own: Properties;
  /** Why it has not got those that it lacks. */
  readonly obstacle?: string;
}

/**
 * Gives the bucket of a load the properties of the dump.
 *
 * 1. A bucket without keys gets those that it has not set. Each property that is left out is named in a warning.
 * 2. The keys of a linearizable bucket go only into a bucket whose `conflict` is set. Once a bucket has keys, it cannot
 *    become linearizable any more.
 * 3. Quorums above the cluster's `n` are left out. Limits are set after the keys, which may be older than they are.
 * 4. If the file joins several dumps, the first value of a property counts, but `linearizable` precedes the others.
 */
export class TargetBucket {
  private readonly seen = new Set<string>();
  /** What {@link prepare} has yet to act on. */
  private pending: Noted[] = [];
  /** What {@link finish} has yet to set. */
  private limits: Properties = {};
  private readonly retries = new BulkRetries(reportDelay);

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
    private readonly n: number,
  ) {}

  note({ key, properties }: { readonly key?: string; readonly properties?: BucketChanges }): void {
    if (properties === undefined) return;
    for (const [name, value] of Object.entries(properties)) {
      // Rule 2 is checked at the first key, even if an empty dump came before.
      const id = `${textOf(name, value)} ${key === undefined}`;
      if (this.seen.has(id)) continue;
      this.seen.add(id);
      const noted = { name, value, key };
      if (isLinearizable(noted)) this.pending.unshift(noted);
      else this.pending.push(noted);
    }
  }

  /** Call it before the noted keys are written. Errors: FatalError, if they must not be. */
  async prepare(): Promise<void> {
    const { bucket, pending } = this;
    if (pending.length === 0) return;
    const { own, obstacle } = await this.retries
      .run(bucket, () => this.configure())
      .catch((error: unknown) => {
        if (!(error instanceof ClientError)) throw error;
        throw this.refusal(error.message, { isAboutConflict: error.code === 'conflict' });
      });
    const hasLinearizableKeys = pending.some((one) => isLinearizable(one) && one.key !== undefined);
    if (hasLinearizableKeys && obstacle !== undefined && own.conflict === undefined)
      throw this.refusal(obstacle, { isAboutConflict: true });
    for (const noted of pending) {
      const { name, value } = noted;
      const [dumped, present] = [textOf(name, value), textOf(name, own[name])];
      const ifUnset = this.isPossible(noted) ? obstacle : `the cluster has n=${this.n}`;
      if (dumped !== present) this.warnOf(dumped, own[name] === undefined ? ifUnset : `it has ${present}`);
    }
    this.pending = [];
  }

  /** Call it after the last key. Errors: FatalError. */
  async finish(): Promise<void> {
    const { bucket } = this;
    // One by one, since a node refuses a `valueBytes` above its own limit.
    for (const [name, value] of Object.entries(this.limits)) {
      await this.retries
        .run(bucket, () => this.set({ [name]: value }))
        .catch((error: unknown) => {
          if (!(error instanceof ClientError)) throw error;
          const limit = textOf(name, value);
          if (error.code === 'forbidden') return this.warnOf(limit, lackOfRight(error));
          if (error.problem.status === 400) return this.warnOf(limit, error.problem.detail);
          const advice = `set its limits with \`${ownCommand()} bucket ${bucket}\``;
          throw new FatalError(`${bucket} has its keys, but not the dump's ${limit}: ${error.message}. Now ${advice}`);
        });
    }
  }

  private isPossible({ name, value }: Noted): boolean {
    return !QUORUMS.includes(name) || typeof value !== 'number' || isWithin(value, this.n);
  }

  private warnOf(property: string, reason: string | undefined): void {
    say(`warning: ${this.bucket} does not get the dump's ${property}: ${reason}`);
  }

  private async set(properties: Properties): Promise<void> {
    const { client, bucket } = this;
    await client.bucket(bucket).configure(properties, {
      onUnconfirmed: (members) => say(`warning: ${members.join(', ')} may have missed the properties of ${bucket}`),
    });
    say(`${bucket} now has these properties of the dump: ${JSON.stringify(properties)}`);
  }

  private async configure(): Promise<Outcome> {
    const { client, bucket } = this;
    let own: Properties = {};
    try {
      own = await this.readOwn();
      const missing = this.pending.filter((one) => own[one.name] === undefined && this.isPossible(one));
      if (missing.length === 0) return { own };
      const isUsed = await hasKeys(client, bucket);
      if (isUsed === undefined) return { own, obstacle: 'the token may read only a part of it' };
      // The keys may be from a concurrent load, which has set the properties first.
      if (isUsed) return { own: await this.readOwn(), obstacle: 'it has keys' };
      const first = missing.filter(({ name }) => !LIMITS.includes(name));
      if (first.length > 0) await this.set(firstValues(first));
      this.limits = { ...this.limits, ...firstValues(missing.filter(({ name }) => LIMITS.includes(name))) };
      return { own: { ...own, ...firstValues(missing) } };
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'forbidden') throw error;
      return { own, obstacle: lackOfRight(error) };
    }
  }

  private async readOwn(): Promise<Properties> {
    // A token that may write the key may also list it, whatever its prefix.
    const prefix = this.pending.find(({ key }) => key !== undefined)?.key;
    return { ...this.limits, ...(await this.client.bucket(this.bucket).ownProperties({ prefix })) };
  }

  private refusal(reason: string, { isAboutConflict }: { readonly isAboutConflict: boolean }): FatalError {
    const { bucket, pending } = this;
    const command = `${ownCommand()} bucket ${bucket}`;
    const advice =
      isAboutConflict && pending.some(isLinearizable)
        ? `run \`${command} --conflict linearizable\` while it has no keys, or convert the keys with \`--conflict siblings\``
        : `set your own values for them with \`${command}\``;
    const lacking = `${bucket} cannot get the properties of the dump, ${JSON.stringify(firstValues(pending))}`;
    return new FatalError(`${lacking}: ${reason}. Before you load the dump, ${advice}`);
  }
}

const lackOfRight = ({ message }: ClientError): string => `the token lacks a right (${message})`;

const firstValues = (noted: readonly Noted[]): Properties =>
  Object.fromEntries(noted.map(({ name }) => [name, noted.find((first) => first.name === name)?.value]));

/** Such as `ttl=1h`. It is equal for a value and its alias. */
function textOf(name: string, value: unknown): string {
  return `${name}=${value === 'refuse' ? 'linearizable' : (levelWord(value) ?? value ?? 'default')}`;
}

const isLinearizable = ({ name, value }: Noted): boolean => textOf(name, value) === 'conflict=linearizable';
