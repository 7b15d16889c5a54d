import type { Dot } from '../../../src/core/causality/dot.ts';
import type { DotSet } from '../../../src/core/causality/dot-set.ts';
import { openContext, type TokenMac } from '../../../src/core/contexts/context-token.ts';
import { bucketOf, type Epoch, keyOf, type NodeId, type ObjectKey, objectKey } from '../../../src/core/ids.ts';
import { DELETE, type Put } from '../../../src/core/key-change.ts';
import type { CountLevel } from '../../../src/core/quorum/quorum-spec.ts';
import { StoreError } from '../../../src/platform/contracts/errors.ts';
import { tokenMacs } from '../../../src/platform/system/token-mac.ts';
import type {
  GetResult,
  KeyApi,
  QuorumReport,
  SiblingView,
  WriteRequest,
  WriteResult,
} from '../../../src/replication/coordinator/api.ts';
import type { Answer, Request, Siblings } from '../history.ts';
import { bucketName, keyName } from '../planning/key-names.ts';
import type { Operation } from '../planning/plan.ts';
import { lifeMsOf, parametersOfRead, parametersOfWrite } from '../planning/request-parameters.ts';
import type { Simulation } from '../simulation.ts';
import { roll } from '../world/chance.ts';
import type { Machine, Serving } from '../world/machine.ts';
import { LABEL } from '../world/world.ts';
import { Listings } from './listings.ts';
import { sendAlone, sendTogether } from './sending.ts';

/** A register in the metadata group: a bucket's property, written and read afresh. */
export interface RegisterCall {
  readonly client: number;
  readonly invokedMs: number;
  completedMs: number | undefined;
  /** The metadata group that has answered: its last recovery, or 0. */
  group?: number;
  /** `undefined` output of a write: unknown. */
  readonly call: { readonly kind: 'write'; readonly value: number } | { readonly kind: 'read' };
  result:
    | { readonly kind: 'done' }
    | { readonly kind: 'value'; readonly value: number }
    | { readonly kind: 'unknown' }
    | { readonly kind: 'failed' }
    | undefined;
}

const REGISTER = 'register';
/** Probes ask for the ordinary quorum, with time enough. */
const PROBE_TIMEOUT_MS = 5000;
const NO_OWNERS: CountLevel = 0;

interface Known {
  readonly token: string;
}

/** The clients of a run: they send what the plan says and remember what they were told. */
export class Clients {
  readonly register: RegisterCall[] = [];
  readonly probes: Request[] = [];
  /** Requests whose answers came with an explanation. */
  readonly explained: { readonly request: Request; readonly result: GetResult | WriteResult }[] = [];
  readonly listings: Listings;
  private readonly known = new Map<string, Known[]>();
  /** By client and key: the token of its first answer. */
  private readonly first = new Map<string, string>();
  /** Per client and key: the dot of the last sibling it was shown. */
  private readonly shown = new Map<string, Dot>();
  private readonly opened = new Map<string, DotSet>();
  private mac: TokenMac | undefined;
  private probeId = 1_000_000;

  constructor(private readonly simulation: Simulation) {
    this.listings = new Listings(simulation, (key, { siblings, context }) => ({
      siblings: seenOf(siblings),
      context: this.mustOpen(key, context),
    }));
  }

  get longestMs(): number {
    return PROBE_TIMEOUT_MS;
  }

  /** `others` are requests that go with it, as a batch. */
  run(operation: Operation, others: readonly Operation[] = []): void {
    const machine = this.simulation.machine(operation.node);
    // A process that does not run, or has never been ready, refuses the connection or says 503: nothing is sent to the
    // store.
    if (machine.node?.membership.view === undefined) return this.simulation.tally.note('asked a node that is down');
    if (operation.kind === 'configure') this.configure(machine, operation);
    else if (operation.kind === 'inspect') this.inspect(machine, operation);
    else if (operation.kind === 'list') void this.listings.run(operation);
    else if (others.length === 0) this.request(machine, operation);
    else {
      this.simulation.tally.note('writes went as a batch');
      sendTogether((send) => {
        for (const one of [operation, ...others]) this.request(machine, one, send);
      });
    }
  }

  /** After healing, every key must be readable and writable at every node. */
  probe(): void {
    const { plan, world } = this.simulation;
    // Not all keys at once: calls that wait for a peer are limited.
    for (let key = 0; key < plan.shape.keys; key++) world.schedule(key, LABEL.probe, () => this.probeKey(key));
  }

  /** Once all is mended: a read of every key, of all owners that are left, at one node or another. */
  lookAgain(): void {
    const { plan, world } = this.simulation;
    const n = this.simulation.clusterState?.n ?? plan.shape.n;
    const { members } = this.simulation;
    const machines = members.filter(({ isLost }) => !isLost);
    const level = Math.max(1, n - (members.length - machines.length));
    for (let key = 0; key < plan.shape.keys; key++) {
      const machine = machines[key % machines.length];
      if (machine !== undefined) world.schedule(key, LABEL.probe, () => this.probeAt(machine, key, 'get', level));
    }
  }

  private probeKey(key: number): void {
    for (const machine of this.simulation.members) {
      if (machine.isLost) continue;
      for (const kind of ['get', 'put'] as const) this.probeAt(machine, key, kind, 'quorum');
    }
  }

  private probeAt(machine: Machine, key: number, kind: 'get' | 'put', level: CountLevel): void {
    if (machine.node === undefined) return;
    const operation: Operation = {
      ...{ id: this.probeId++, atMs: 0, client: 999, node: machine.index, key, kind },
      ...{ level, owners: NO_OWNERS, timeoutMs: PROBE_TIMEOUT_MS, context: 'seen', explain: true },
    };
    this.probes.push(this.request(machine, operation));
  }

  private request(machine: Machine, operation: Operation, send = sendAlone): Request {
    const { request, token } = this.begin(machine, operation);
    const done =
      operation.kind === 'get'
        ? machine.ask(({ keys }) => this.get(keys, request))
        : send(machine, writeOf(request, token), operation.timeoutMs).then((result) => this.written(request, result));
    done.then(
      (answer) => this.complete(request, answer),
      (error: unknown) => this.complete(request, failure(error)),
    );
    return request;
  }

  private begin(
    machine: Machine,
    operation: Operation,
  ): { readonly request: Request; readonly token: string | undefined } {
    const { history, world, plan } = this.simulation;
    const key = objectKey(bucketName(plan, 'b'), keyName(plan, operation.key));
    const token = operation.kind === 'get' ? undefined : this.tokenFor(operation, key);
    const sent = token === undefined ? undefined : this.open(key, token);
    const request: Request = {
      operation,
      key,
      node: machine.id,
      life: machine.lifeNumber,
      invokedMs: world.nowMs,
      sent,
      isForged: token !== undefined && sent === undefined,
      completedMs: undefined,
      answer: undefined,
    };
    history.begin(request);
    this.simulation.noteStates();
    this.simulation.say(
      `client ${operation.client}`,
      () => `#${operation.id} ${operation.kind} ${keyOf(key)} at ${machine.id} ${operation.level} ${operation.context}`,
    );
    return { request, token };
  }

  private async get(keys: KeyApi, request: Request): Promise<Answer> {
    const { operation, key } = request;
    const name = `${operation.client}/${operation.key}`;
    const dot = operation.variant === 'sibling' ? this.shown.get(name) : undefined;
    const result = await keys.get({
      ...{ bucket: bucketOf(key), key: keyOf(key), timeoutMs: operation.timeoutMs, dot },
      ...parametersOfRead(operation),
    });
    this.noteExplanation(request, result);
    this.remember(operation, result.context);
    this.checkDescriptions(key, result);
    const answer = this.readAnswer(key, result);
    if (answer.kind !== 'read') return answer;
    const last = answer.siblings.at(-1);
    if (last !== undefined) this.shown.set(name, last.dot);
    if (dot === undefined) return answer;
    this.simulation.tally.note(answer.siblings.length === 0 ? 'one sibling was read: gone' : 'one sibling was read');
    return { kind: 'sibling', siblings: answer.siblings, context: answer.context };
  }

  /** A value has the type and the metadata that came with it. */
  private checkDescriptions(key: ObjectKey, { siblings }: GetResult): void {
    for (const { value, contentType, meta } of siblings) {
      const operation = this.simulation.history.requestOf(Number(Buffer.from(value).toString()))?.operation;
      if (operation === undefined) continue;
      const sent = putOf(operation);
      if (contentType !== sent.contentType || String(meta) !== String(sent.meta))
        this.simulation.violated('phantom', `${key}: #${operation.id} is shown as ${contentType} with [${meta}]`);
    }
  }

  private written(request: Request, result: WriteResult): Answer {
    this.noteExplanation(request, result);
    if (result.siblings !== undefined) this.simulation.tally.note('a write returned what is there');
    this.remember(request.operation, result.context);
    const { copies, history } = this.simulation;
    const answer = this.writtenAnswer(request.key, result);
    copies.acknowledged(history.acknowledgedEvents({ ...request, answer }), result.quorum);
    return answer;
  }

  private noteExplanation(request: Request, result: GetResult | WriteResult): void {
    if (result.explanation === undefined) return;
    this.explained.push({ request, result });
    const { tally } = this.simulation;
    tally.note(`a ${result.explanation.kind} was explained`);
    if (result.explanation.kind === 'write') return;
    const { replicas } = result.explanation;
    if (replicas.some(({ digest }) => digest)) tally.note('a read was answered by dots alone');
    if (replicas.some(({ fetchedMs }) => fetchedMs !== undefined)) tally.note('a read fetched what dots had told of');
  }

  private readAnswer(key: ObjectKey, { siblings, context, quorum }: GetResult): Answer {
    if (siblings.length > 1) this.simulation.tally.note('siblings were read');
    if (quorum.hedged > 0) this.simulation.tally.note('a read was hedged');
    if (quorum.fallbacks > 0) this.simulation.tally.note('a fallback counted for a read');
    return {
      kind: 'read',
      siblings: seenOf(siblings),
      context: this.mustOpen(key, context),
      ...quorumOf(quorum),
      n: this.ownersAt(quorum.epoch, key)[0]?.length ?? 0,
    };
  }

  private writtenAnswer(key: ObjectKey, { context, quorum, siblings = [] }: WriteResult): Answer {
    if (quorum.fallbacks > 0) this.simulation.tally.note('a fallback counted for a write');
    if (quorum.owners === 0) this.simulation.tally.note('a write was acknowledged by fallbacks alone');
    const by = quorum.timings.map(({ node }) => node);
    const sides = this.ownersAt(quorum.epoch, key);
    // Until all nodes know of a change, some still read from the other side.
    const missing = sides.map((side) => side.filter((owner) => !by.includes(owner)).length);
    // If one side has more owners than the other, a read may ask either.
    const due = Math.min(...sides.map((side) => side.length)) - Math.max(...missing);
    const lost = this.simulation.machines.filter(({ id, isLost }) => isLost && by.includes(id));
    return {
      kind: 'written',
      siblings: seenOf(siblings),
      context: this.mustOpen(key, context),
      by,
      due,
      whole: due - lost.length,
      ...quorumOf(quorum),
      n: sides[0]?.length ?? 0,
    };
  }

  /** The owners that reads of the key ask, and those on the other side of a change. */
  private ownersAt(epoch: Epoch, key: ObjectKey): readonly (readonly NodeId[])[] {
    const state = this.simulation.stateAt(epoch) ?? this.simulation.clusterState;
    const { owners = [], change } = state?.ownership[this.simulation.partitionOf(key)] ?? {};
    return (change === undefined ? [owners] : [owners, change.others]).map((side) =>
      side.flatMap((number) => state?.members.find((member) => member.number === number)?.id ?? []),
    );
  }

  private complete(request: Request, answer: Answer): void {
    request.completedMs = this.simulation.world.nowMs;
    request.answer = answer;
    this.simulation.noteStates();
    const { tally } = this.simulation;
    if (answer.kind === 'refused' && answer.outcome !== undefined) tally.note(`a write's outcome: ${answer.outcome}`);
    tally.note(
      answer.kind === 'refused'
        ? `${request.operation.kind === 'get' ? 'read' : 'write'} refused: ${answer.code}`
        : `answer: ${answer.kind}`,
    );
    this.simulation.say(`client ${request.operation.client}`, () => `#${request.operation.id} ${describe(answer)}`);
    if (answer.kind === 'read' || answer.kind === 'written') {
      this.simulation.moments.happened({ kind: 'answered', answer: answer.kind });
    }
    if (answer.kind === 'broken')
      this.simulation.violated('crash', `a request failed in a way that is no answer: ${answer.error}`);
  }

  private tokenFor({ context, client, key, id }: Operation, object: ObjectKey): string | undefined {
    const mine = this.known.get(`${client}/${key}`) ?? [];
    switch (context) {
      case 'none':
        return undefined;
      case 'seen':
        return mine.at(-1)?.token;
      case 'stale':
        return mine[Math.floor(mine.length / 2)]?.token;
      case 'first':
        return this.first.get(`${client}/${key}`);
      case 'others':
        return [...this.known].findLast(([name]) => name.endsWith(`/${key}`) && name !== `${client}/${key}`)?.[1].at(-1)
          ?.token;
      case 'foreign':
        return [...this.known].find(([name]) => !name.endsWith(`/${key}`))?.[1].at(-1)?.token;
      case 'forged': {
        const bytes = Uint8Array.from({ length: 40 }, (_, i) =>
          Math.floor(256 * roll(this.simulation.plan.seed, id, i)),
        );
        const own = mine.at(-1)?.token;
        return own === undefined || id % 2 === 0
          ? Buffer.from(bytes).toString('base64url')
          : damaged(own, object.length + id);
      }
    }
  }

  private remember({ client, key }: Operation, token: string): void {
    const name = `${client}/${key}`;
    const tokens = this.known.get(name) ?? [];
    if (tokens.length === 0) this.first.set(name, token);
    this.known.set(name, [...tokens, { token }].slice(-8));
  }

  /** Tokens come back: most are opened when they are given out, and again when they are sent. */
  open(key: ObjectKey, token: string): DotSet | undefined {
    const name = `${key}\n${token}`;
    const known = this.opened.get(name);
    if (known !== undefined) return known;
    const state = this.simulation.clusterState;
    if (state === undefined) return undefined;
    this.mac ??= tokenMacs(state.clusterId, state.secret);
    const context = openContext(key, token, this.mac)?.context;
    if (context !== undefined) this.opened.set(name, context);
    return context;
  }

  private mustOpen(key: ObjectKey, token: string): DotSet {
    const context = this.open(key, token);
    if (context === undefined) this.simulation.violated('contexts', `an answer's token cannot be opened: ${token}`);
    return context ?? [];
  }

  private configure(machine: Machine, { client, id, timeoutMs }: Operation): void {
    const value = id + 1;
    const call = this.beginCall(client, { kind: 'write', value });
    machine
      .ask(({ api }, leftOf) => api.putBucket(REGISTER, { valueBytes: value }, leftOf(timeoutMs)))
      .then(
        () => this.endCall(machine, call, { kind: 'done' }),
        // It may have been applied, and may yet be.
        () => this.endCall(machine, call, { kind: 'unknown' }),
      );
  }

  private inspect(machine: Machine, { client, timeoutMs }: Operation): void {
    const call = this.beginCall(client, { kind: 'read' });
    const inspect = async ({ membership, api }: Serving): Promise<NonNullable<RegisterCall['result']>> =>
      (await membership.refresh(timeoutMs))
        ? { kind: 'value', value: api.bucket(REGISTER).valueBytes }
        : { kind: 'failed' };
    machine.ask(inspect).then(
      (result) => this.endCall(machine, call, result),
      () => this.endCall(machine, call, { kind: 'failed' }),
    );
  }

  private beginCall(client: number, call: RegisterCall['call']): RegisterCall {
    const begun: RegisterCall = {
      client,
      call,
      invokedMs: this.simulation.world.nowMs,
      completedMs: undefined,
      result: undefined,
    };
    this.register.push(begun);
    return begun;
  }

  private endCall({ node }: Machine, call: RegisterCall, result: NonNullable<RegisterCall['result']>): void {
    call.completedMs = this.simulation.world.nowMs;
    call.result = result;
    // biome-ignore lint/complexity/useLiteralKeys: TypeScript lets private members be read in this form only
    call.group = node?.membership['groupMembership']['folder'].clusterIdentity.recoveries?.at(-1) ?? 0;
    if (result.kind === 'done') this.simulation.moments.happened({ kind: 'answered', answer: 'written' });
  }
}

function writeOf({ operation, key }: Request, context: string | undefined): Omit<WriteRequest, 'timeoutMs'> {
  const change = operation.kind === 'put' ? putOf(operation) : DELETE;
  const ttlMs = lifeMsOf(operation, 0);
  return { bucket: bucketOf(key), key: keyOf(key), change, context, ttlMs, ...parametersOfWrite(operation) };
}

/** A put writes its number. */
function putOf({ id, isDescribed }: Operation): Put {
  const value = Buffer.from(String(id));
  return isDescribed
    ? { kind: 'put', value, contentType: `text/${id}`, meta: [['number', String(id)]] }
    : { kind: 'put', value, contentType: '', meta: [] };
}

const quorumOf = ({ required, owners, fallbacks, epoch }: QuorumReport) => ({ required, owners, fallbacks, epoch });

function failure(error: unknown): Answer {
  if (error instanceof StoreError) {
    return { kind: 'refused', code: error.code, outcome: error.details.outcome, message: error.message };
  }
  return { kind: 'broken', error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
}

function damaged(token: string, at: number): string {
  const position = at % token.length;
  const other = token[position] === 'A' ? 'B' : 'A';
  return token.slice(0, position) + other + token.slice(position + 1);
}

function seenOf(siblings: readonly SiblingView[]): Siblings {
  return siblings.map(({ dot, value }) => ({ dot, value: Buffer.from(value).toString() }));
}

function describe(answer: Answer): string {
  if (answer.kind === 'sibling') return `read of one sibling [${answer.siblings.map(({ value }) => value).join(', ')}]`;
  if (answer.kind === 'read') return `read [${answer.siblings.map(({ value }) => value).join(', ')}]`;
  if (answer.kind === 'written') return `written by ${answer.by.join(', ')}`;
  return answer.kind === 'refused'
    ? `refused: ${answer.code} ${answer.outcome ?? ''} (${answer.message})`
    : answer.error;
}
