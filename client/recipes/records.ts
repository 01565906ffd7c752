/** The released entry point `@quorate/client/internal/records`, which quoratectl 0.3.0 imports. It is not a public API. */
export { cursorKey, decodeCursor } from '#common/recipes/feed.js';
export { isName } from '#common/recipes/fields.js';
export {
  FEED_LAYOUT,
  type KeyLayout,
  PARTITIONS_LAYOUT,
  QUEUE_LAYOUT,
  REGISTRY_LAYOUT,
  SCHEDULE_LAYOUT,
} from '#common/recipes/layouts.js';
export { ownerKey, parseOwnerKey, partitionsPrefix } from '#common/recipes/partitions.js';
export { decodeWorker, WORKERS } from '#common/recipes/sets.js';
export { decodeConsumer, queueKeys, tryDecodeJob } from '#common/recipes/queue.js';
export {
  instanceKey,
  type InstanceRecord,
  servicePrefix,
  toInstanceRecord,
  withDrainRequest,
} from '#common/recipes/registry.js';
