/** The entry point of `@quorate/client/outbox`: jobs, keys and schedules that commit with a PostgreSQL transaction. */
export { createOutbox, postgresOutboxSql } from './migration.ts';
export { outbox, type Outbox, type OutboxConnection, type OutboxJobOptions } from './outbox.ts';
export { relayOutbox, type RelayOptions } from './relay.ts';
