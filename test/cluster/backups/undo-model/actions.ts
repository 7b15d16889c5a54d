/** All that a client may do to a key, with the effect that the manual promises. */
import {
  BUCKETS,
  type Bucket,
  CRDTS,
  type Expiry,
  isEmpty,
  type KeyState,
  REDIS_TYPES,
  type Type,
  type Value,
} from './key-state.ts';

export interface HttpRequest {
  readonly op: 'get' | 'put' | 'delete' | 'touch' | 'merge' | 'patch' | 'operate';
  /** The value, the patch or the operation. */
  readonly body?: object;
  readonly type?: (typeof CRDTS)[number];
  readonly expiry?: Expiry;
  /** `read`: the context or ETag of a read that comes first. */
  readonly condition?: 'read' | 'present' | 'absent';
}

export type Call =
  /** The requests have the context of one read, if any. */
  | { readonly kind: 'http'; readonly requests: readonly HttpRequest[] }
  | { readonly kind: 'update'; readonly result: object | 'DELETE' | 'UNCHANGED'; readonly expiry?: Expiry }
  /** The key follows the first word. */
  | { readonly kind: 'redis'; readonly words: readonly string[] };

export interface Action {
  readonly call: Call;
  /** The key after a write or removal. Undefined for all that is none: a read, a refusal, an empty pop. */
  readonly after?: KeyState;
  /** What the client must be told: an HTTP status, or the beginning of a Redis reply. Default: any success. */
  readonly told?: RegExp;
}

export interface Situation {
  readonly bucket: Bucket;
  readonly state: KeyState;
  /** That of the key, or else the one that it is to get. */
  readonly type: Type;
  /** Undefined if the key is missing for clients. */
  readonly value: Value | undefined;
  /** Drawn for this action. No other action has the same `number`. */
  readonly number: number;
  readonly member: string;
  readonly expiry: Expiry;
}

/** False or undefined if the action does not fit the situation. */
type ActionOf = (situation: Situation) => Action | false | undefined;

const http = (...requests: HttpRequest[]): Call => ({ kind: 'http', requests });
const redis = (...words: (string | number)[]): Call => ({ kind: 'redis', words: words.map(String) });

const isLinearizable = ({ bucket }: Situation): boolean => BUCKETS[bucket] === 'linearizable';
const isCrdt = (type: Type): boolean => CRDTS.some((one) => one === type);

const fieldsOf = ({ state }: Situation): Readonly<Record<string, unknown>> => Object(state[0]?.content ?? {});
const itemsIn = (content: unknown): readonly string[] => (Array.isArray(content) ? content : []);
const itemsOf = ({ state }: Situation): readonly string[] => itemsIn(state[0]?.content);
const countOf = ({ value }: Situation): number => Number(value?.content ?? 0);
const union = (a: readonly string[], b: readonly string[]): readonly string[] => [...new Set([...a, ...b])].sort();
const itemsWithout = (now: Situation): readonly string[] => itemsOf(now).filter((item) => item !== now.member);
const fieldsWithout = (now: Situation, name = now.member): object =>
  Object.fromEntries(Object.entries(fieldsOf(now)).filter(([field]) => field !== name));

/** The key with other content, and with its own expiry unless one is given. Only a set or map outlasts its members. */
function changed({ type, state }: Situation, content: unknown, expiry = state[0]?.expiry): KeyState {
  const value = { type, content, expiry };
  return isEmpty(value) && (!isCrdt(type) || state.length === 0) ? [] : [value];
}

const documentOf = ({ number, expiry }: Situation): Value & { content: object } => ({
  type: 'document',
  content: { number },
  expiry,
});

function put(value: Value, condition?: HttpRequest['condition']): Action {
  const request = {
    op: 'put',
    body: Object(value.content),
    expiry: value.expiry,
    ...(condition && { condition }),
  } as const;
  return { call: http(request), after: [value] };
}

const operate = (type: (typeof CRDTS)[number], body: object, expiry?: Expiry): Call =>
  http({ op: 'operate', type, body, expiry });

const takesDocument = (now: Situation): boolean =>
  now.type === 'document' || (isLinearizable(now) && now.value !== undefined);
const isTouchable = ({ type }: Situation): boolean => ['document', 'string', 'number'].includes(type);

const OVER_HTTP: Readonly<Record<string, ActionOf>> = {
  get: () => ({ call: http({ op: 'get' }), told: /^(200|300|404)/ }),
  put: (now) => takesDocument(now) && put(documentOf(now)),
  'put after a read': (now) => takesDocument(now) && put(documentOf(now), 'read'),
  'put of the same value': ({ value, state }) => value?.type === 'document' && state.length === 1 && put(value),
  'concurrent puts': (now) => {
    const after = [documentOf(now), documentOf({ ...now, number: -now.number, expiry: undefined })];
    const requests = after.map(
      ({ content: body, expiry }) => ({ op: 'put', body, expiry, condition: 'read' }) as const,
    );
    return now.bucket === 'plain' && now.type === 'document' && { call: http(...requests), after };
  },
  delete: () => ({ call: http({ op: 'delete' }), after: [] }),
  'delete after a read': () => ({ call: http({ op: 'delete', condition: 'read' }), after: [] }),
  touch: (now) => {
    const { value, state, expiry } = now;
    const call = http({ op: 'touch', expiry });
    if (value === undefined) return state.length === 0 && { call, told: /^404/ };
    return isTouchable(now) && expiry !== undefined && { call, after: state.map((one) => ({ ...one, expiry })) };
  },
  'merge patch': (now) => {
    const call = http({ op: 'merge', body: { [now.member]: now.number } });
    if (!isLinearizable(now)) return { call, told: /^409/ };
    if (now.value === undefined) return { call, told: /^404/ };
    return now.type === 'document' && { call, after: changed(now, { ...fieldsOf(now), [now.member]: now.number }) };
  },
  'patch whose test fails': (now) => {
    const call = http({
      op: 'patch',
      body: [
        { op: 'test', path: '/number', value: 0 },
        { op: 'remove', path: '/number' },
      ],
    });
    return isLinearizable(now) && now.value?.type === 'document' && { call, told: /^409/ };
  },
  'put whose condition fails': (now) => ({
    call: put(documentOf(now), now.value === undefined ? 'present' : 'absent').call,
    told: isLinearizable(now) ? /^412/ : /^409/,
  }),
  'delete whose condition fails': (now) => ({
    call: http({ op: 'delete', condition: now.value === undefined ? 'present' : 'absent' }),
    told: isLinearizable(now) ? /^412/ : /^409/,
  }),
  'put of the wrong type': (now) => now.value && isCrdt(now.type) && { call: put(documentOf(now)).call, told: /^409/ },
  'removal of the wrong type': ({ value, member }) =>
    value && value.type !== 'set' && { call: operate('set', { remove: [member] }), told: /^409/ },
  increment: (now) =>
    (now.type === 'counter' || now.type === 'number') && {
      call: operate('counter', { increment: now.number }, now.expiry),
      after: changed(now, countOf(now) + now.number, now.expiry),
    },
  'increment out of bounds': (now) =>
    now.type === 'number' && { call: operate('counter', { increment: -1 - countOf(now), min: 0 }), told: /^412/ },
  'add a member': (now) =>
    now.type === 'set' && {
      call: operate('set', { add: [now.member] }, now.expiry),
      after: changed(now, union(itemsOf(now), [now.member]), now.expiry),
    },
  'remove a member': (now) =>
    now.type === 'set' && { call: operate('set', { remove: [now.member] }), after: changed(now, itemsWithout(now)) },
  'assign a field': (now) =>
    now.type === 'map' && {
      call: operate('map', { update: { [now.member]: now.number } }, now.expiry),
      after: changed(now, { ...fieldsOf(now), [now.member]: now.number }, now.expiry),
    },
  'change the counter and the set of a map': (now) => {
    const { count = 0, tags } = fieldsOf(now);
    const call = operate('map', { update: { count: { increment: now.number }, tags: { add: [now.member] } } });
    const fields = { ...fieldsOf(now), count: Number(count) + now.number, tags: union(itemsIn(tags), [now.member]) };
    return now.type === 'map' && { call, after: changed(now, fields) };
  },
  'remove a field': (now) => {
    const name = now.member === 'a' ? 'count' : now.member;
    return (
      now.type === 'map' && { call: operate('map', { remove: [name] }), after: changed(now, fieldsWithout(now, name)) }
    );
  },
  'remove a member of a field': (now) => {
    const tags = itemsIn(fieldsOf(now).tags).filter((tag) => tag !== now.member);
    const fields = { ...fieldsWithout(now, 'tags'), ...(tags.length > 0 && { tags }) };
    const call = operate('map', { update: { tags: { remove: [now.member] } } });
    return now.type === 'map' && { call, after: changed(now, fields) };
  },
};

const canUpdate = ({ bucket, type, state }: Situation): boolean =>
  BUCKETS[bucket] !== 'lww' && (type === 'document' || state.length === 0);

const BY_UPDATE: Readonly<Record<string, ActionOf>> = {
  update: (now) => {
    const value = documentOf(now);
    const call = { kind: 'update', result: value.content, expiry: value.expiry } as const;
    return canUpdate(now) && now.type === 'document' && { call, after: [value] };
  },
  'update to DELETE': (now) => canUpdate(now) && { call: { kind: 'update', result: 'DELETE' }, after: [] },
  'update to UNCHANGED': (now) => canUpdate(now) && { call: { kind: 'update', result: 'UNCHANGED' } },
};

const [NULL, ZERO] = [/^[$*]-1/, /^:0/];
/** More than a collection has without pages. */
const MANY = Array.from({ length: 600 }, (_, index) => `m${index}`);

const expiryWords = (expiry: Expiry): readonly (string | number)[] =>
  expiry === undefined ? [] : 'ttlS' in expiry ? ['EX', expiry.ttlS] : ['PXAT', expiry.atMs];

/** An action on a key of the type, or on a missing one. */
const on =
  (type: Type, action: ActionOf): ActionOf =>
  (now) =>
    now.type === type && action(now);

const ifMissing =
  (told: RegExp, ...words: (string | number)[]): ActionOf =>
  ({ value }) =>
    value === undefined && { call: redis(...words), told };

const removal = (...words: (string | number)[]): Action => ({ call: redis(...words), after: [] });

const OVER_REDIS: Readonly<Record<string, ActionOf>> = {
  EXISTS: () => ({ call: redis('EXISTS') }),
  SET: ({ type, value, number, expiry }) =>
    (type === 'string' || value !== undefined) && {
      call: redis('SET', `"text${number}"`, ...expiryWords(expiry)),
      after: [{ type: 'string', content: `text${number}`, expiry }],
    },
  'SET whose condition fails': ({ value }) => ({ call: redis('SET', 'x', value ? 'NX' : 'XX'), told: NULL }),
  INCRBY: on('number', (now) => ({
    call: redis('INCRBY', now.number),
    after: changed(now, countOf(now) + now.number),
  })),
  DEL: () => removal('DEL'),
  UNLINK: () => removal('UNLINK'),
  GETDEL: on('string', () => removal('GETDEL')),
  DELEX: on('string', () => removal('DELEX')),
  'EXPIRE 0': () => removal('EXPIRE', 0),
  'PEXPIREAT in the past': () => removal('PEXPIREAT', 1),
  EXPIRE: (now) => {
    const { value, expiry } = now;
    if (expiry === undefined) return false;
    const call = 'ttlS' in expiry ? redis('EXPIRE', expiry.ttlS) : redis('PEXPIREAT', expiry.atMs);
    return value === undefined ? { call, told: ZERO } : { call, after: [{ ...value, expiry }] };
  },
  PERSIST: ({ value }) =>
    value === undefined
      ? { call: redis('PERSIST'), told: ZERO }
      : value.expiry && { call: redis('PERSIST'), after: [{ ...value, expiry: undefined }] },
  'GETEX of a missing key': ifMissing(NULL, 'GETEX', 'EX', 3600),
  'SREM of the wrong type': ({ value, member }) =>
    value && value.type !== 'redis set' && { call: redis('SREM', member), told: /^-.*WRONGTYPE/ },
  HSET: on('hash', (now) => ({
    call: redis('HSET', now.member, now.number),
    after: changed(now, { ...fieldsOf(now), [now.member]: String(now.number) }),
  })),
  HDEL: on('hash', (now) => ({ call: redis('HDEL', now.member), after: changed(now, fieldsWithout(now)) })),
  HGETDEL: on('hash', (now) => ({
    call: redis('HGETDEL', 'FIELDS', 1, now.member),
    after: changed(now, fieldsWithout(now)),
  })),
  'HEXPIRE 0': on('hash', (now) => ({
    call: redis('HEXPIRE', 0, 'FIELDS', 1, now.member),
    after: changed(now, fieldsWithout(now)),
  })),
  'HEXPIRE of a missing field': on('hash', () => ({
    call: redis('HEXPIRE', 3600, 'FIELDS', 1, 'none'),
    told: /^\*1\r\n:-2/,
  })),
  SADD: on('redis set', (now) => ({
    call: redis('SADD', now.member),
    after: changed(now, union(itemsOf(now), [now.member])),
  })),
  'SADD of many': on('redis set', (now) => {
    const members = [...MANY, `n${now.number}`];
    return { call: redis('SADD', ...members), after: changed(now, union(itemsOf(now), members)) };
  }),
  SREM: on('redis set', (now) => ({ call: redis('SREM', now.member), after: changed(now, itemsWithout(now)) })),
  'empty SPOP': ifMissing(NULL, 'SPOP'),
  RPUSH: on('list', (now) => ({
    call: redis('RPUSH', now.member),
    after: changed(now, [...itemsOf(now), now.member]),
  })),
  'RPUSH of many': on('list', (now) => ({
    call: redis('RPUSH', ...MANY),
    after: changed(now, [...itemsOf(now), ...MANY]),
  })),
  'RPUSHX to a missing key': ifMissing(ZERO, 'RPUSHX', 'x'),
  LREM: on('list', (now) => ({ call: redis('LREM', 0, now.member), after: changed(now, itemsWithout(now)) })),
  LPOP: on('list', (now) => now.value && { call: redis('LPOP'), after: changed(now, itemsOf(now).slice(1)) }),
  'empty LPOP': ifMissing(NULL, 'LPOP'),
  ZADD: on('zset', (now) => ({
    call: redis('ZADD', now.number, now.member),
    after: changed(now, { ...fieldsOf(now), [now.member]: now.number }),
  })),
  ZREM: on('zset', (now) => ({ call: redis('ZREM', now.member), after: changed(now, fieldsWithout(now)) })),
  'ZADD whose condition fails': on('zset', () => ({ call: redis('ZADD', 'XX', 1, 'none'), told: ZERO })),
  'empty ZPOPMIN': ifMissing(/^\*0/, 'ZPOPMIN'),
};

/** Writes that are acknowledged, but ask for what the key has already. Their clients rely on it all the same. */
const REPETITIONS: Readonly<Record<string, ActionOf>> = {
  'SET of the same value': ({ value, state }) =>
    value?.type === 'string' && { call: redis('SET', JSON.stringify(value.content), 'KEEPTTL'), after: state },
  'SADD of a present member': on(
    'redis set',
    (now) => now.value && { call: redis('SADD', ...itemsOf(now).slice(0, 1)), after: now.state },
  ),
  'HSET of the same value': on('hash', (now) => {
    const [entry] = Object.entries(fieldsOf(now));
    return entry && { call: redis('HSET', entry[0], String(entry[1])), after: now.state };
  }),
  'ZADD of the same score': on('zset', (now) => {
    const [entry] = Object.entries(fieldsOf(now));
    return entry && { call: redis('ZADD', String(entry[1]), entry[0]), after: now.state };
  }),
  'touch with the same expiry': (now) =>
    now.state.length === 1 &&
    isTouchable(now) && { call: http({ op: 'touch', expiry: now.value?.expiry }), after: now.state },
};

export const ACTIONS = { ...OVER_HTTP, ...BY_UPDATE, ...OVER_REDIS, ...REPETITIONS };

export const typesIn = (bucket: Bucket): readonly Type[] =>
  BUCKETS[bucket] === 'linearizable' ? ['document', ...REDIS_TYPES] : ['document', 'document', ...CRDTS];
