import type { Mutation } from './mutation.ts';

const DATING = { rule: 'no-late-writes', test: 'src/server/http/connections/late-connections.test.ts' };

/** The age of a client's connection, which the simulator does not model. */
export const CONNECTION_MUTATIONS: readonly Mutation[] = [
  {
    ...DATING,
    name: 'a connection that waited in the listen queue passes for new',
    file: 'server/serving/listen-queue.js',
    find: 'this.pauses[0]?.beganMs ?? nowMs',
    replace: 'nowMs',
  },
  {
    ...DATING,
    name: 'a connection that waited at the supervisor passes for new',
    file: 'server/http/server.js',
    find: 'this.open(socket, openedMs)',
    replace: 'this.open(socket)',
  },
  {
    ...DATING,
    name: 'a connection loses its age in the TLS handshake',
    file: 'server/serving/socket-backlog.js',
    find: 'this.mark(secure, mark.waitedMs)',
    replace: 'this.mark(secure, 0)',
  },
];
