/** The entry point `quorate/nestjs`. It needs `@nestjs/common` and `@nestjs/core` 11 or 12. */
export type { ClientSource } from '../client-source.ts';
export { QuorateHealthIndicator, QuorateReadinessIndicator, type QuorateHealth } from './health.ts';
export { ClusterCron, EveryInstance, type JobDecorator, LeaderOnly, type LeaderOnlyOptions } from './job-decorators.ts';
export { QuorateModule, type QuorateModuleAsyncOptions, type QuorateModuleOptions } from './module.ts';
export { currentLock, type LockDecorator, WithLock, type WithLockOptions } from './with-lock.ts';
