/** The promise to programs that embed a member: everything exported here, and nothing else of this package. */
export { ConfigError, createConfig, type ServerConfig } from './config/config.js';
export { type ExitReason, FatalError } from './host/exit-codes.js';
export type { Clock, Timer } from './lib/clock.js';
export type { Logger } from './lib/logger.js';
export { TestClock } from './testing/test-clock.js';
export type { ClientDoor, LocalStatus, LocalStream, LocalStreamHandler } from './rpc/call/in-process.js';
export type { SessionExchange, SessionSink, SessionSource } from './rpc/session/session-port.js';
export type { RunningServer } from './run.js';
export { type MemoryServer, type ServerDependencies, startServer } from './server.js';
