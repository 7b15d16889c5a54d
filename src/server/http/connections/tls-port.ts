import type { Socket } from 'node:net';
import { createServer as createTlsServer, type SecureContextOptions, type Server as TlsServer } from 'node:tls';
import { StoreError } from '../../../platform/contracts/errors.ts';
import type { Logger } from '../../../platform/contracts/ports.ts';
import type { Certificate } from '../../../platform/system/certificate-authority.ts';
import type { CertificateSource } from '../../../platform/system/node-certificate.ts';
import type { OtherProtocol } from '../../serving/service.ts';
import { HANDSHAKE, type SocketBacklog } from '../../serving/socket-backlog.ts';
import type { HttpLimits } from '../http-limits.ts';
import { rawProblemResponse } from '../response/response.ts';

export interface TlsOptions {
  readonly certificate: CertificateSource;
  readonly rejectsPlain: () => boolean;
}

/** The first byte of a TLS connection (RFC 8446, 5.1). HTTP begins with a letter. */
const TLS_HANDSHAKE = 0x16;
const POLL_MS = 2000;
const HANDSHAKE_MS = 10_000;
/** How long a rejected client may continue to send, so that its system does not discard the response. */
const LINGER_MS = 2000;
const isNode20 = process.versions.node.startsWith('20.');

const SETTINGS: SecureContextOptions = {
  minVersion: 'TLSv1.2',
  // Node 20 would choose P-384, which doubles the processor time of a handshake.
  ...(isNode20 && { ecdhCurve: 'X25519:P-256:P-384' }),
};

const HTTPS_REQUIRED = new StoreError(
  'https-required',
  'this cluster accepts only HTTPS: begin the URL with https://, and trust the certificate that `quorate ca` prints',
  { outcome: 'not_applied' },
);

/** Decrypts the connections of a port for HTTPS, and lets plain ones through as long as that is allowed. */
export class TlsPort {
  private readonly tls: TlsServer;
  private certificate: Certificate | undefined;
  private pollTimer: NodeJS.Timeout | undefined;
  private readonly silent = new Set<Socket>();
  /** Connections during the handshake, by {@link peerOf}. */
  private readonly handshaking = new Map<string, Socket>();
  /** Encrypted connections, and rejected ones. */
  private readonly routed = new Set<Socket>();

  constructor(
    private readonly options: TlsOptions,
    private readonly limits: Pick<HttpLimits, 'idleMs'>,
    private readonly logger: Logger,
    private readonly backlog: SocketBacklog,
    private readonly accept: (socket: Socket) => void,
    private readonly other?: OtherProtocol,
  ) {
    this.tls = createTlsServer({ ...SETTINGS, ALPNProtocols: ['http/1.1'], handshakeTimeout: HANDSHAKE_MS });
    this.tls.on('secureConnection', (socket) => {
      const peer = peerOf(socket);
      const plain = this.handshaking.get(peer);
      // The address is unknown if the client has reset the connection. Its request would have no date.
      if (plain === undefined) return void socket.destroy();
      this.handshaking.delete(peer);
      backlog.secured(plain, socket);
      socket.once('close', () => backlog.closed(socket));
      accept(socket);
    });
    this.tls.on('tlsClientError', (err, socket) => {
      logger.debug({ err }, 'a client has not completed the TLS handshake');
      socket.destroy();
    });
  }

  /** Call it before the server listens. Errors: those of the certificate. */
  async begin(): Promise<void> {
    await this.reloadCertificate();
    this.pollTimer = setInterval(() => this.reloadCertificate().catch((err) => this.failed(err)), POLL_MS).unref();
  }

  closeIdle(): void {
    for (const socket of [...this.silent, ...this.handshaking.values()]) socket.destroy();
  }

  /** Closes all connections, except plain ones that were passed to `accept`. */
  closeAll(): void {
    for (const socket of [...this.silent, ...this.routed]) socket.destroy();
  }

  end(): void {
    clearInterval(this.pollTimer);
  }

  /** Loads a new certificate. Open connections keep the one that they began with. */
  async reloadCertificate(): Promise<void> {
    const certificate = await this.options.certificate();
    if (certificate === this.certificate) return;
    this.tls.setSecureContext({ ...SETTINGS, ...certificate });
    this.certificate = certificate;
  }

  private failed(err: unknown): void {
    this.logger.error({ err }, 'the certificate for clients could not be renewed: the previous one stays in use');
  }

  /** Calls `accept` once the connection is known to be plain, or has completed its handshake. */
  take(socket: Socket): void {
    const drop = (): void => void socket.destroy();
    const timer = setTimeout(drop, this.limits.idleMs);
    this.silent.add(socket);
    const stopWaiting = (): void => {
      clearTimeout(timer);
      this.silent.delete(socket);
    };
    socket.once('error', drop);
    socket.once('close', stopWaiting);
    socket.once('readable', () => {
      const first: Buffer | null = socket.read();
      stopWaiting();
      if (first === null) return drop();
      socket.off('error', drop).off('close', stopWaiting);
      this.route(socket, first);
    });
  }

  private route(socket: Socket, first: Buffer): void {
    const isTls = first[0] === TLS_HANDSHAKE;
    const isRejected = !isTls && this.options.rejectsPlain();
    if (isTls || isRejected) {
      this.routed.add(socket);
      socket.once('close', () => this.routed.delete(socket));
    }
    if (isTls) {
      const peer = peerOf(socket);
      this.handshaking.set(peer, socket);
      this.backlog.setReader(socket, HANDSHAKE);
      socket.once('close', () => this.handshaking.get(peer) === socket && this.handshaking.delete(peer));
    }
    if (isRejected)
      return reject(
        socket,
        this.other?.matches(first) ? this.other.tlsRequiredError : rawProblemResponse(HTTPS_REQUIRED),
      );
    socket.unshift(first);
    if (isTls) this.tls.emit('connection', socket);
    else this.accept(socket);
  }
}

/** Identifies a connection before and after the handshake, which wraps its socket in another one. */
const peerOf = ({ remoteAddress, remotePort, localAddress, localPort }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;

function reject(socket: Socket, response: string): void {
  socket.on('error', () => socket.destroy());
  socket.end(response);
  socket.resume();
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once('close', () => clearTimeout(timer));
}
