/** The Keys view in Chromium, behind a poor network, and a second client of the same node. */
import type { Browser, Locator, Page, Route } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect } from 'vitest';
import { hasBrowser, launchBrowser } from '../../support/browser.ts';
import { PoorNetwork } from '../../support/poor-network.ts';
import { TestClient } from '../../support/redis-server.ts';
import { send } from '../support/http-request.ts';
import { RealCluster } from '../support/real-cluster.ts';

if (!hasBrowser) console.warn('skipped: changes in the page need `chromium` on the path');

/** On a busy machine, browser and node wait for each other. */
const PATIENCE_MS = 60_000;

export let cluster: RealCluster;
export let page: Page;
export let network: PoorNetwork;

/** Starts a node for the suite, and opens a tab for each test. The bucket `redis` is linearizable. */
export function useKeysView(): void {
  let browser: Browser;
  const errors: Error[] = [];
  beforeAll(async () => {
    [browser, cluster] = await Promise.all([launchBrowser(), RealCluster.create({ nodes: 1 })]);
    await cluster.start();
    await store('PUT', 'buckets/redis', '{"conflict":"linearizable"}');
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.remove();
  });
  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => errors.push(error));
    network = await PoorNetwork.of(page);
  });
  afterEach(async () => {
    await page.close();
    expect(errors.splice(0)).toEqual([]);
  });
}

export const get = (path: string) => send(cluster.httpPort('n1'), `/v1/${path}`, { headers: cluster.headers });
export const stored = async (key: string, bucket = 'b') => (await get(`kv/${bucket}/${key}`)).body.toString();
export const expiryOf = async (key: string) => (await get(`kv/b/${key}`)).headers['quorate-expires'];

export async function store(method: string, path: string, body?: string, type = 'application/json', more = {}) {
  const content = body === undefined ? {} : { body };
  const headers = { ...cluster.headers, ...(body !== undefined && { 'Content-Type': type }), ...more };
  const response = await send(cluster.httpPort('n1'), `/v1/${path}`, { method, headers, ...content });
  expect(response.status).toBeLessThan(300);
  return response;
}

/** Returns the strings and numbers in the replies. */
export async function redis(...commands: readonly string[]): Promise<readonly string[]> {
  const client = new TestClient(cluster.httpPort('n1'));
  const replies = await client.ask(...commands).finally(() => client.socket.destroy());
  expect(replies).not.toMatch(/^-/m);
  return replies.split('\r\n').flatMap((line) => (/^([*$]|$)/.test(line) ? [] : line.replace(/^[:+]/, '')));
}

export const open = (key: string, bucket = 'b') =>
  page.goto(`${cluster.url('n1')}/ui/#/keys?bucket=${bucket}&key=${key}`);
export const button = (name: string): Locator => page.getByRole('button', { name, exact: true });
export const value = (): Locator => page.getByLabel('Value', { exact: true });
export const soon = <T>(read: () => Promise<T>): ReturnType<typeof expect.poll<T>> =>
  expect.poll(read, { timeout: PATIENCE_MS });

export async function save(verb = 'Save'): Promise<void> {
  // Scrolling may bring the button under the pointer, where it would refuse the click.
  await page.mouse.move(0, 0);
  await button(verb).click();
  await button('Edit').waitFor();
}

/** Hands the page's next write to `intercept`, after the read that precedes it. */
export async function atNextWrite(intercept: (route: Route) => Promise<unknown>): Promise<void> {
  let isDone = false;
  await page.route('**/v1/batch/**', (route) => {
    if (isDone || route.request().postDataJSON().items[0].op === 'get') return route.fallback();
    isDone = true;
    return intercept(route);
  });
}

/** The other client writes between the page's read and its next write. */
export const raceNextWrite = (write: () => Promise<unknown>): Promise<void> =>
  atNextWrite((route) => write().then(() => route.fallback()));
