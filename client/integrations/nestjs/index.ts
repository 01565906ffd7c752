/** The entry point `quorate/nestjs`. It needs `@nestjs/common` and `@nestjs/core` 11 or 12. */
export type { ClientSource } from '../client-source.js';
export { QuorateHealthIndicator, QuorateReadinessIndicator, type QuorateHealth } from './health.js';
export { ClusterCron, EveryInstance, type JobDecorator, LeaderOnly, type LeaderOnlyOptions } from './job-decorators.js';
export { QuorateModule, type QuorateModuleAsyncOptions, type QuorateModuleOptions } from './module.js';
export { currentLock, type LockDecorator, WithLock, type WithLockOptions } from './with-lock.js';
