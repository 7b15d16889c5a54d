import { unpack } from 'msgpackr';
import { badResponse, jsonOf, type NodeResponse } from '../requests/response.ts';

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
