/**
 * Preloaded into a node of a cluster with proxies: sends its connections to each peer through the proxy of that link.
 * PEER_PROXY_PORTS has a JSON list of pairs, each a peer's RPC port and the port of its proxy.
 *
 * A configuration cannot do that. A node announces the port on which it listens, and its peers dial what it announces,
 * so a proxy in front of it would need a second loopback address, and could not tell who is calling.
 */
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { localPath } from '../platform/rpc/transport/local-socket.ts';

const HOST = '127.0.0.1';
const pairs: readonly (readonly [number, number])[] = JSON.parse(process.env.PEER_PROXY_PORTS ?? '[]');
const { connect } = net;

function proxyPortOf({ port, path }: Partial<net.TcpNetConnectOpts & net.IpcNetConnectOpts>): number | undefined {
  const isDialed = (peer: number) =>
    path === undefined ? peer === port : localPath({ host: HOST, port: peer }) === path;
  return pairs.find(([peer]) => isDialed(peer))?.[1];
}

net.connect = new Proxy(connect, {
  apply(_, self, [options, ...rest]) {
    const port = proxyPortOf(options);
    const redirected = port === undefined ? options : { ...options, path: undefined, host: HOST, port };
    return Reflect.apply(connect, self, [redirected, ...rest]);
  },
});
syncBuiltinESMExports();
