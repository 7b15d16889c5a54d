import { isBucket } from '../../../core/bucket-name.ts';
import type { AuthState } from '../../serving/guard.ts';
import type { Caller } from '../../serving/internal-clients.ts';
import { CommandError } from '../commands/command-error.ts';
import type { RespVersion } from '../protocol/reply.ts';

const DEFAULT_BUCKET = 'redis';
const DEFAULT_USER = 'default';
/** The default of Redis. */
const DATABASES = 16;

/** What a client has set on its connection: login, database, protocol version and subscriptions. */
export class Session {
  version: RespVersion = 2;
  name = '';
  /** Reads may be stale: the client has sent `READONLY`. */
  isReadOnly = false;
  /**
   * The client must not learn of a cluster. StackExchange.Redis, which queries the number of databases before the
   * nodes, would then use only one database; rueidis and valkey-go would reject commands on several keys.
   */
  expectsStandalone = false;
  /**
   * `INFO` must say that this is a sentinel. StackExchange.Redis sends `SENTINEL MASTERS` before `INFO` on all of its
   * connections, but `CLIENT` and `CONFIG` before that only on those for data.
   */
  expectsSentinel = false;
  /** The client has sent `CONFIG GET databases`, as StackExchange.Redis does on its connections for data. */
  hasAskedForDatabases = false;
  /** The client has sent `CLIENT` or `CONFIG`. */
  hasSentServerCommand = false;
  /** Number of owners that have the client's last write. */
  owners = 1;
  token: string | undefined;
  auth: AuthState | undefined;
  database = 0;
  /** The names that the client has subscribed to. Only its `Subscriber` changes them. */
  readonly subscribed = { channel: new Set<string>(), shard: new Set<string>(), pattern: new Set<string>() };
  private user = DEFAULT_USER;

  constructor(
    readonly id: number,
    readonly caller: Caller = { name: undefined, address: undefined },
  ) {}

  /** The bucket of the keys: `redis` or the user's name, and `redis-2` for database 2. */
  get bucket(): string {
    return this.bucketOf(this.database);
  }

  /** As in Redis, all databases share their channels. */
  get channelBucket(): string {
    return this.bucketOf(0);
  }

  get allBuckets(): readonly string[] {
    return Array.from({ length: DATABASES }, (_, database) => this.bucketOf(database));
  }

  /** Errors: `ERR` if it is not a valid bucket name. */
  setUser(user: string): void {
    const before = this.user;
    this.user = user === '' ? DEFAULT_USER : user;
    if (this.allBuckets.every(isBucket)) return;
    this.user = before;
    const expected = '1-61 characters of A-Z a-z 0-9 . _ -, with at most one ~ between them';
    throw new CommandError(`ERR the user name selects the bucket: expected ${expected}`);
  }

  select(text: string | undefined): void {
    if (text === undefined || !/^\d{1,9}$/.test(text))
      throw new CommandError('ERR value is not an integer or out of range');
    if (Number(text) >= DATABASES) throw new CommandError('ERR DB index is out of range');
    this.database = Number(text);
  }

  reset(): void {
    this.version = 2;
    this.name = '';
    this.isReadOnly = false;
    this.expectsStandalone = false;
    this.expectsSentinel = false;
    this.hasAskedForDatabases = false;
    this.token = undefined;
    this.auth = undefined;
    this.user = DEFAULT_USER;
    this.database = 0;
  }

  private bucketOf(database: number): string {
    const name = this.user === DEFAULT_USER ? DEFAULT_BUCKET : this.user;
    return database === 0 ? name : `${name}-${database}`;
  }
}
