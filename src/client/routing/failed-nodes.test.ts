import { afterEach, describe, expect, it } from 'vitest';
import { CannedServer, closedAddress, problem } from '../../../test/support/canned-server.ts';
import { ManualClock } from '../../../test/support/manual-clock.ts';
import { FailedNodes, readyCheck } from './failed-nodes.ts';

/** Nodes a and b, of which those in `ready` pass their checks; and the checks that were made. */
function aList(...ready: readonly string[]) {
  const clock = new ManualClock();
  const checks: string[] = [];
  const isReady = async (url: string): Promise<boolean> => {
    checks.push(url);
    return ready.includes(url);
  };
  const nodes = new FailedNodes(isReady, clock);
  /** The order for a request, after the check that it has started. */
  const next = async (): Promise<readonly string[]> => {
    nodes.last(['a', 'b']);
    await new Promise((resolve) => setImmediate(resolve));
    return nodes.last(['a', 'b']);
  };
  return { clock, checks, nodes, next };
}

describe('a node that failed', () => {
  it('comes last, and first again after a check that no request waits for', async () => {
    const { clock, checks, nodes, next } = aList('a');
    nodes.add('a');
    expect(await next()).toEqual(['b', 'a']);
    expect(checks).toEqual([]);
    clock.advance(5000);
    expect(nodes.last(['a', 'b'])).toEqual(['b', 'a']);
    expect(await next()).toEqual(['a', 'b']);
    expect(checks).toEqual(['a']);
  });

  it('is checked every few seconds while it is down, however many requests there are, and not without any', async () => {
    const { clock, checks, nodes, next } = aList();
    nodes.add('a');
    for (let ms = 0; ms < 60_000; ms += 100) {
      for (let i = 0; i < 3; i++) expect(await next()).toEqual(['b', 'a']);
      clock.advance(100);
    }
    expect(checks.length).toBeGreaterThanOrEqual(11);
    expect(checks.length).toBeLessThanOrEqual(24);
    const before = checks.length;
    clock.advance(3_600_000);
    await next();
    expect(checks).toHaveLength(before + 1);
  });

  it('is passed over for longer each time if it fails again whenever it is back', async () => {
    const { clock, nodes, next } = aList('a');
    const returns: number[] = [];
    for (let time = 0; time < 8; time++) {
      const fromMs = clock.monotonicMs();
      nodes.add('a');
      while ((await next())[0] !== 'a') clock.advance(500);
      returns.push(clock.monotonicMs() - fromMs);
    }
    expect(returns.at(-1)).toBeGreaterThanOrEqual(40_000);
    expect(returns.at(-1)).toBeLessThanOrEqual(80_500);
    clock.advance(100_000);
    nodes.add('a');
    clock.advance(5000);
    expect(await next()).toEqual(['a', 'b']);
  });

  it('is not believed to be back by a check from before its last failure', async () => {
    const responses: ((isReady: boolean) => void)[] = [];
    const clock = new ManualClock();
    const nodes = new FailedNodes(() => new Promise((resolve) => responses.push(resolve)), clock);
    nodes.add('a');
    clock.advance(5000);
    nodes.last(['a', 'b']);
    nodes.remove('a');
    nodes.add('a');
    responses[0]?.(true);
    await new Promise((resolve) => setImmediate(resolve));
    expect(nodes.last(['a', 'b'])).toEqual(['b', 'a']);
  });
});

describe('a node is ready', () => {
  const servers: CannedServer[] = [];
  afterEach(async () => {
    await Promise.all(servers.splice(0).map((server) => server.stop()));
  });

  it.each([
    ['if it says so', { status: 200, body: '{"status":"ready"}' }, true],
    ['behind a proxy that keeps the path to itself', { status: 404 }, true],
    ['not while it starts or stops', problem(503, 'not-ready', 'Not ready', 'starting'), false],
    ['not if it ends the connection', 'cut' as const, false],
  ])('%s', async (_name, response, isReady) => {
    const server = await CannedServer.start(() => response);
    servers.push(server);
    expect(await readyCheck()(`http://${server.address}`)).toBe(isReady);
    expect(server.requests.map(({ target }) => target)).toEqual(['/readyz?quorum=true']);
  });

  it('not if nobody listens', async () => {
    expect(await readyCheck()(`http://${await closedAddress()}`)).toBe(false);
  });
});
