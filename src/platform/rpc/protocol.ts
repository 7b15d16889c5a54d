/**
 * The versions of the protocol between nodes. Each message is defined where it is handled: see `./method.ts`.
 *
 * Messages on the hot path are encoded by hand with `ByteWriter`: in a cluster of three nodes on two cores, this serves
 * 1.1-1.3x as many requests as generic serialization. Raft, introductions and forwarded errors use MessagePack.
 */

/** Incremented with every release. Two nodes use the highest version that both support. */
export const PROTOCOL_VERSION = 27;
/** The lowest version that this release still supports, for rolling upgrades. */
export const PROTOCOL_VERSION_MIN = 26;
/** The first release with {@link PROTOCOL_VERSION_MIN}. Earlier ones must be upgraded to it first. */
export const RELEASE_MIN = '0.15.0';
/**
 * The first version whose nodes read the latest folder format. A node with that format rejects earlier ones. This
 * changes nothing unless the previous release cannot read the format.
 */
export const LATEST_FORMAT_VERSION = 27;
