/** The stored formats of the recipes, for quoratectl and the console. This entry point is not a public API. */
export { SCHEDULE_LAYOUT } from './cron/records.js';
export { cursorKey, decodeCursor, FEED_LAYOUT } from './feed/records.js';
export {
  decodeWorker,
  ownerKey,
  parseOwnerKey,
  PARTITIONS_LAYOUT,
  partitionsPrefix,
  WORKERS,
} from './partitions/records.js';
export { decodeConsumer, QUEUE_LAYOUT, queueKeys, tryDecodeJob } from './queue/records.js';
export {
  instanceKey,
  type InstanceRecord,
  REGISTRY_LAYOUT,
  servicePrefix,
  toInstanceRecord,
  withDrainRequest,
} from './registry/records.js';
export { isName } from './runtime/records.js';
export type { KeyLayout } from '#common/recipe-layouts.js';
