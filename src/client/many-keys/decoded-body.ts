import { unpack } from '../../platform/encoding/message-pack.ts';
import { badResponse, jsonOf, type NodeResponse } from '../requests/response.ts';

/** The `Accept` of responses with values. A node sends JSON if MessagePack would alter them. */
export const PACKED_OR_JSON = 'application/msgpack, application/json;q=0.5';

/** In MessagePack it is a number, which no response is. */
const OPENING_BRACE = 0x7b;

/** The document of a response in MessagePack or JSON. Errors: `bad-answer`. */
export function decodedBody(response: NodeResponse): unknown {
  if (response.body[0] === OPENING_BRACE) return jsonOf(response);
  try {
    return unpack(response.body);
  } catch {
    throw badResponse(response, 'neither JSON nor MessagePack');
  }
}
