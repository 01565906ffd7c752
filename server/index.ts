/** The public API of `quorate/server`, for programs that embed a member. Everything else is internal. */
export type { ServerDependencies } from './bootstrap/start.js';
export { ConfigError, createConfig, type ServerConfig } from './config/config.js';
export { type ExitReason, FatalError } from './host/exit-codes.js';
export type { Clock, Timer } from './lib/clock.js';
export type { Logger } from './lib/logger.js';
export { TestClock } from './testing/test-clock.js';
export type { InProcessTransport } from './rpc/call/in-process.js';
export type { RunningServer } from './host/running-server.js';
export { type MemoryServer, startServer } from './server.js';
