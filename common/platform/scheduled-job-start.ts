import { SCHEDULED_JOB_START } from '../recipes/queue-schedules.ts';
import { DIGEST_MARK } from '../recipes/work-sets.ts';
import { withDigest } from './item-id.ts';

/** With the start, the due time and the mark of a triggered job, it fits into the ID of a job. */
const NAME_BYTES_MAX = 80;

/** Returns the start of the IDs of a schedule's jobs. The IDs of no other schedule start with it. */
export function scheduledJobStart(id: string): string {
  const isPlain = !id.includes(':') && !id.includes(DIGEST_MARK) && Buffer.byteLength(id) <= NAME_BYTES_MAX;
  return `${SCHEDULED_JOB_START}${isPlain ? id : withDigest(id.replaceAll(':', '-'), Buffer.from(id), NAME_BYTES_MAX)}:`;
}
