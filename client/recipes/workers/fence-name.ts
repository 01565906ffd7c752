/** Derives the name under which the fencing helpers store the tokens of an item or a job. */
import { isUtf8 } from 'node:buffer';
import { withDigest } from '../../../common/platform/item-id.ts';
import { FENCE_NAME_BYTES_MAX } from '../../core/holder.ts';
import type { WorkDeps } from './worker.ts';

/** Returns `key` with the client's namespace. A name that a database could not store ends in a digest instead. */
export function fenceNameOf({ requests }: Pick<WorkDeps, 'requests'>, key: string): string {
  const { namespace = Buffer.alloc(0) } = requests;
  const bytes = Buffer.concat([namespace, Buffer.from(key)]);
  const isUsable = bytes.length <= FENCE_NAME_BYTES_MAX && isUtf8(bytes) && !bytes.includes(0);
  return isUsable ? bytes.toString() : withDigest(bytes.toString().replaceAll('\0', ''), bytes, FENCE_NAME_BYTES_MAX);
}
