import type { BucketChanges } from '../../client/admin/property-change.ts';
import { ClientError } from '../../client/client-error.ts';
import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { levelWord } from '../../core/quorum/quorum-spec.ts';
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

interface Outcome {
  /** The bucket's own properties afterwards. */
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
 * 3. If the file joins several dumps, the first value of a property counts, but `linearizable` precedes the others.
 */
export class TargetBucket {
  private readonly seen = new Set<string>();
  /** What {@link prepare} has yet to act on. */
  private pending: Noted[] = [];
  private readonly retries = new BulkRetries(reportDelay);

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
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
    for (const { name, value } of pending) {
      const [dumped, present] = [textOf(name, value), textOf(name, own[name])];
      const reason = own[name] === undefined ? obstacle : `it has ${present}`;
      if (dumped !== present) say(`warning: ${bucket} does not get the dump's ${dumped}: ${reason}`);
    }
    this.pending = [];
  }

  private async configure(): Promise<Outcome> {
    const { client, bucket } = this;
    let own: Properties = {};
    try {
      own = await this.readOwn();
      const missing = firstValues(this.pending.filter(({ name }) => own[name] === undefined));
      if (Object.keys(missing).length === 0) return { own };
      const isUsed = await hasKeys(client, bucket);
      if (isUsed === undefined) return { own, obstacle: 'the token may read only a part of it' };
      // The keys may be from a concurrent load, which has set the properties first.
      if (isUsed) return { own: await this.readOwn(), obstacle: 'it has keys' };
      await client.bucket(bucket).configure(missing, {
        onUnconfirmed: (members) => say(`warning: ${members.join(', ')} may have missed the properties of ${bucket}`),
      });
      say(`${bucket} now has these properties of the dump: ${JSON.stringify(missing)}`);
      return { own: { ...own, ...missing } };
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'forbidden') throw error;
      return { own, obstacle: `the token lacks a right (${error.message})` };
    }
  }

  private async readOwn(): Promise<Properties> {
    // A token that may write the key may also list it, whatever its prefix.
    const prefix = this.pending.find(({ key }) => key !== undefined)?.key;
    return { ...(await this.client.bucket(this.bucket).ownProperties({ prefix })) };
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

const firstValues = (noted: readonly Noted[]): Properties =>
  Object.fromEntries(noted.map(({ name }) => [name, noted.find((first) => first.name === name)?.value]));

/** Such as `ttl=1h`. It is equal for a value and its alias. */
function textOf(name: string, value: unknown): string {
  return `${name}=${value === 'refuse' ? 'linearizable' : (levelWord(value) ?? value ?? 'default')}`;
}

const isLinearizable = ({ name, value }: Noted): boolean => textOf(name, value) === 'conflict=linearizable';
