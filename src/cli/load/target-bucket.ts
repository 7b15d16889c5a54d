import type { BucketChanges } from '../../client/admin/property-change.ts';
import { isOfLinearizable } from '../../client/calls/conditions.ts';
import { ClientError, hasCode } from '../../client/client-error.ts';
import { BulkRetries } from '../../client/many-keys/bulk-retries.ts';
import type { QuorateClient } from '../../client/quorate-client.ts';
import { FatalError } from '../../platform/contracts/errors.ts';
import { reportDelay } from '../data/key-errors.ts';
import { ownCommand, say } from '../terminal.ts';
import type { DumpedKey } from './dump-line.ts';

/**
 * Gives the bucket of a load the properties of the dump.
 *
 * 1. Only a bucket that has neither keys nor properties gets them. Any other stays as it is, which converts the keys.
 * 2. The keys of a linearizable bucket go only into a bucket whose `conflict` is set. Once a bucket has keys, it cannot
 *    become linearizable any more.
 */
export class TargetBucket {
  /** The line that {@link prepare} has yet to act on. */
  private pending: { readonly key: string; readonly properties: BucketChanges } | undefined;
  private noted: BucketChanges | undefined;
  private readonly retries = new BulkRetries(reportDelay);

  constructor(
    private readonly client: QuorateClient,
    private readonly bucket: string,
  ) {}

  /** The first properties of a file count. If it joins several dumps, so do the first linearizable ones. */
  note({ key, properties }: DumpedKey): void {
    if (properties === undefined) return;
    if (this.noted !== undefined && (isLinearizable(this.noted) || !isLinearizable(properties))) return;
    this.noted = properties;
    this.pending = { key, properties };
  }

  /** Call it before the noted keys are written. Errors: FatalError, if they must not be. */
  async prepare(): Promise<void> {
    if (this.pending === undefined) return;
    const { key, properties } = this.pending;
    let obstacle: string | undefined;
    try {
      obstacle = await this.retries.run(this.bucket, () => this.configure(key, properties));
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      if (error.code !== 'forbidden') throw this.refusal(properties, error.message);
      obstacle = `the token lacks a right (${error.message})`;
    }
    if (obstacle !== undefined && isLinearizable(properties)) throw this.refusal(properties, obstacle);
    if (obstacle !== undefined) say(`warning: ${this.lacking(properties, obstacle)}`);
    this.pending = undefined;
  }

  /** Returns what keeps the bucket from getting the properties, unless it has been configured as rule 2 requires. */
  private async configure(key: string, properties: BucketChanges): Promise<string | undefined> {
    const { client, bucket } = this;
    // A token that may write the key may also list it, whatever its prefix.
    const readOwn = () => client.bucket(bucket).ownProperties({ prefix: key });
    let own = await readOwn();
    if (own === undefined) {
      if (isLinearizable(properties) && (await this.isLinearizableAt(key))) return undefined;
      return 'the node does not send those of the bucket, and needs an upgrade';
    }
    const hasKeys = isEmpty(own) && (await this.hasKeys());
    // They may be from a concurrent load, which has set the properties first.
    if (hasKeys) own = (await readOwn()) ?? own;
    if (!isEmpty(own)) return isLinearizable(properties) && !own.conflict ? 'it has other properties' : undefined;
    if (hasKeys === undefined) return 'the token may read only a part of it';
    if (hasKeys) return 'it has keys';
    await client.bucket(bucket).configure(properties, {
      onUnconfirmed: (members) => say(`warning: ${members.join(', ')} may have missed the properties of ${bucket}`),
    });
    say(`${bucket} now has the properties of the dump: ${JSON.stringify(properties)}`);
    return undefined;
  }

  private async isLinearizableAt(key: string): Promise<boolean> {
    try {
      return isOfLinearizable((await this.client.get(this.bucket, key)).context);
    } catch (error) {
      // It is a large collection.
      if (hasCode(error, 'value-too-large')) return true;
      throw error;
    }
  }

  /** Undefined if the token may not list the whole bucket. */
  private async hasKeys(): Promise<boolean | undefined> {
    try {
      for await (const _ of this.client.keys(this.bucket, { r: 'quorum' })) return true;
      return false;
    } catch (error) {
      if (hasCode(error, 'forbidden')) return undefined;
      throw error;
    }
  }

  private lacking(properties: BucketChanges, reason: string): string {
    return `${this.bucket} cannot get the properties of the dump, ${JSON.stringify(properties)}: ${reason}`;
  }

  private refusal(properties: BucketChanges, reason: string): FatalError {
    const command = `${ownCommand()} bucket ${this.bucket}`;
    const advice = isLinearizable(properties)
      ? `run \`${command} --conflict linearizable\` while it has no keys, or convert the keys with \`--conflict siblings\``
      : `set its properties with \`${command}\``;
    return new FatalError(`${this.lacking(properties, reason)}. Before you load the dump, ${advice}`);
  }
}

const isLinearizable = ({ conflict }: BucketChanges): boolean => conflict === 'linearizable' || conflict === 'refuse';

const isEmpty = (properties: object): boolean => Object.keys(properties).length === 0;
