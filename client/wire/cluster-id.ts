/** Reads the cluster ID from an encoded response. */
import { ResponseHeader } from '../../proto/gen/etcd/header.ts';
import { serverFrame } from './server-frames.ts';

/** The tag of field 1. A header is shorter than 128 bytes, so its length takes one byte. */
const HEADER_TAG = 10;

/** Returns the cluster ID in the header that starts a response, or undefined if there is none. */
export function clusterIdOfResponse(bytes: Uint8Array): bigint | undefined {
  if (bytes[0] !== HEADER_TAG) return undefined;
  try {
    return ResponseHeader.decode(bytes.subarray(2, 2 + (bytes[1] ?? 0))).clusterId || undefined;
  } catch {
    // The reader of the whole response reports malformed bytes.
    return undefined;
  }
}

/** Returns the cluster ID in a session's Welcome frame, or undefined for any other frame. */
export function clusterIdOfFrame(bytes: Uint8Array): bigint | undefined {
  try {
    const frame = serverFrame(bytes);
    return frame.kind === 'welcome' ? frame.welcome.clusterId : undefined;
  } catch {
    // The session stream reports malformed frames.
    return undefined;
  }
}
