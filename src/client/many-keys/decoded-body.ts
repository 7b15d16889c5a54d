import { unpack } from 'msgpackr';
import { badResponse, jsonOf, type NodeResponse } from '../requests/response.ts';

/** The document of a response in MessagePack or JSON. Errors: `bad-answer`. */
export function decodedBody(response: NodeResponse): unknown {
  if (response.headers.get('content-type') !== 'application/msgpack') return jsonOf(response);
  try {
    return unpack(response.body);
  } catch {
    throw badResponse(response, 'no MessagePack');
  }
}
