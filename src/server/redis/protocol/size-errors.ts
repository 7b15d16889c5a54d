/**
 * The error replies of size limits. A key's coordinator sends replies to the client's node as RESP, whose only code
 * for them is `ERR`. So these words are part of the protocol between nodes, and only this file writes or reads them.
 */

import { Failure, type Reply } from './reply.ts';

const OVER_LIMIT = 'would have more than';
const TOGETHER = ' after all these commands: nothing was changed';

export const tooLarge = (what: 'value' | 'reply', bytesMax: number): string =>
  `ERR the ${what} ${OVER_LIMIT} ${bytesMax} bytes`;

export const isTooLarge = ({ text }: Failure): boolean => text.includes(OVER_LIMIT);

/** For each write of several that exceed a limit together. */
export const rejectedTogether = (problem: string): Failure => new Failure(`${problem}${TOGETHER}`);

export const isRejectedTogether = (reply: Reply | undefined): boolean =>
  reply instanceof Failure && reply.text.endsWith(TOGETHER);
