import { z } from 'zod';
import { majorityOf } from '../../src/core/quorum/quorum-spec.ts';
import { requestJson } from '../cluster/request.ts';
import { isSuccess, openHttpSession } from './http.ts';
import { CONFLICT, type HttpDialect, type Store, type Way } from './store.ts';

/** Every key of the benchmark is in this bucket, unless it says otherwise. */
export const BUCKET = 'bench';

/**
 * Read-modify-write sends the context of the read: what was written meanwhile stays beside it as a sibling, nothing is
 * refused.
 */
function dialectOf(bucket: string): HttpDialect {
  const pathOf = (key: string, { parameter }: Way): string => `/v1/kv/${bucket}/${key}?${parameter}`;
  const dialect: HttpDialect = {
    read: (key, way) => ({ method: 'GET', path: pathOf(key, way) }),
    write: (key, { bytes }, way, ttlS) => {
      const path = pathOf(key, way);
      return { method: 'PUT', path: ttlS === undefined ? path : `${path}&ttl=${ttlS}s`, body: bytes };
    },
    delete: (key, way) => ({ method: 'DELETE', path: pathOf(key, way) }),
    scan: (key, limit, { parameter }, end) => ({
      method: 'GET',
      path: `/v1/kv/${bucket}?start=${key}${end === undefined ? '' : `&end=${end}`}&limit=${limit}&values=true&${parameter}`,
    }),
    readBeforeWrite: (key, way) => dialect.read(key, way),
    writeAfter(key, value, way, { head }) {
      const context = /^causal-context: *(.*?) *$/im.exec(head)?.[1];
      return { ...dialect.write(key, value, way), headers: context === undefined ? {} : { 'Causal-Context': context } };
    },
    failureOf(step, answer) {
      if (step === 'scan' && answer.body.includes('"complete":false')) return 'incomplete';
      // 300 is a value, and its siblings.
      return isSuccess(answer) || answer.status === 300 ? undefined : `${answer.status}`;
    },
  };
  return dialect;
}

/** Of a bucket that refuses conflicts: read-modify-write sends the ETag of the read. */
function refusingDialect(bucket: string): HttpDialect {
  const dialect = dialectOf(bucket);
  return {
    ...dialect,
    writeAfter(key, value, way, { head }) {
      const etag = /^etag: *(.*?) *$/im.exec(head)?.[1] ?? '*';
      return { ...dialect.write(key, value, way), headers: { 'If-Match': etag } };
    },
    failureOf: (step, answer) => (answer.status === 412 ? CONFLICT : dialect.failureOf(step, answer)),
  };
}

const Cluster = z.object({ n: z.number().int().positive(), settings: z.object({ durability: z.string() }) });
const Version = z.object({ version: z.string() });
const clusterAt = async (address: string) => Cluster.parse(await requestJson(`${address}/v1/cluster`));

/** A cluster with `n` copies of each key: r and w of 1 to n. */
export const quorate = (n: number, bucket = BUCKET): Store => storeOf(n, bucket, dialectOf(bucket));
export const refusing = (n: number, bucket: string): Store => storeOf(n, bucket, refusingDialect(bucket));

/** The store of a cluster that is running, as one of its nodes describes it. */
export const quorateAt = async (address: string): Promise<Store> => quorate((await clusterAt(address)).n);

/** Where Redis clients find the bucket at a node. */
export const redisAddress = (url: string, bucket: string): string => url.replace('http://', `redis://${bucket}:any@`);

function storeOf(n: number, bucket: string, dialect: HttpDialect): Store {
  const waysOf = (method: string, quorum: string): readonly Way[] =>
    Array.from({ length: n }, (_, i) => {
      const replicas = n - i;
      const strength = replicas === majorityOf(n) ? 'quorum' : replicas === 1 ? 'one' : 'other';
      const parameter = `${quorum}=${replicas}`;
      return { label: `${method} ${parameter}`, parameter, strength, replicas };
    });
  return {
    name: 'quorate',
    bucket,
    reads: waysOf('GET', 'r'),
    writes: waysOf('PUT', 'w'),
    dialect,
    open: (address, options) => openHttpSession(address, dialect, options),
    versionOf: async (address) => Version.parse(await requestJson(`${address}/v1/version`)).version,
    durabilityOf: async (address) => (await clusterAt(address)).settings.durability,
  };
}
