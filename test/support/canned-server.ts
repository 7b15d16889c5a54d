import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import type { AddressInfo, Server as NetServer } from 'node:net';
import type { Certificate } from '../../src/platform/system/certificate-authority.ts';
import { freePorts } from '../../src/testing/free-ports.ts';

export interface RecordedRequest {
  readonly method: string;
  /** As it came over the wire, encoded. */
  readonly target: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

/** `cut` ends the connection after the request has been read, without an answer; `silence` never answers. */
export type CannedAnswer =
  | {
      readonly status: number;
      readonly headers?: Readonly<Record<string, string>>;
      readonly body?: string | Uint8Array;
      /** There may be more, but it does not come. */
      readonly isOpen?: boolean;
    }
  | 'cut'
  | 'silence';

/** A real HTTP server on a free port of loopback that answers as told and remembers what it was asked. */
export class CannedServer {
  readonly requests: RecordedRequest[] = [];
  private readonly server: Server;

  private constructor(answer: (request: RecordedRequest) => CannedAnswer, certificate: Certificate | undefined) {
    const listener: RequestListener = async (incoming, outgoing) => {
      const chunks: Buffer[] = [];
      for await (const chunk of incoming) chunks.push(chunk);
      const { method = '', url: target = '', headers } = incoming;
      const request = { method, target, headers, body: Buffer.concat(chunks).toString('utf8') };
      this.requests.push(request);
      const canned = answer(request);
      if (canned === 'cut') incoming.socket.destroy();
      else if (canned !== 'silence') {
        outgoing.writeHead(canned.status, canned.headers);
        if (canned.isOpen) outgoing.write(canned.body ?? '');
        else outgoing.end(canned.body ?? '');
      }
    };
    this.server = certificate === undefined ? createServer(listener) : createSecureServer(certificate, listener);
  }

  /** `certificate`: it speaks HTTPS. `port`: left out, a free one. */
  static async start(
    answer: (request: RecordedRequest) => CannedAnswer,
    certificate?: Certificate,
    port?: number,
  ): Promise<CannedServer> {
    const canned = new CannedServer(answer, certificate);
    await listenAlone(canned.server, port);
    return canned;
  }

  /** `127.0.0.1:PORT`. */
  get address(): string {
    const { port } = this.server.address() as AddressInfo;
    return `127.0.0.1:${port}`;
  }

  async stop(): Promise<void> {
    this.server.closeAllConnections();
    await new Promise((resolve) => this.server.close(resolve));
  }
}

/** A problem document as docs/http.md describes it. */
export function problem(status: number, code: string, title: string, detail: string, more: object = {}): CannedAnswer {
  const document = { type: 'about:blank', title, status, code, detail, instance: '/v1/kv/carts/42', ...more };
  return { status, headers: { 'content-type': 'application/problem+json' }, body: JSON.stringify(document) };
}

/** The headers of every answer about a key. */
export const FACTS = {
  'causal-context': 'AbC_-1',
  'quorate-quorum': 'r=2/2; owners=2; fallbacks=0; hedged=0',
  'quorate-epoch': '17',
  'quorate-node': 'n2',
};

/** An address of loopback where nothing listens, and that no other test gets. */
export async function closedAddress(): Promise<string> {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

/**
 * Listens on a port that no other test gets, even after this one. With port 0, the system could give it to another
 * test's server while a client of this test still probes it.
 */
export async function listenAlone(server: NetServer, port?: number): Promise<void> {
  await once(server.listen(port ?? (await freePorts(1))[0], '127.0.0.1'), 'listening');
}
