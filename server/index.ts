/** The public API of `quorate/server`, for programs that embed a member. Everything else is internal. */
export type { ServerDependencies } from './bootstrap/start.ts';
export { ConfigError, createConfig, type ServerConfig } from './config/config.ts';
export { type ExitReason, FatalError } from './host/exit-codes.ts';
export type { Clock, Timer } from './lib/clock.ts';
export type { Logger } from './lib/logger.ts';
export { TestClock } from './testing/test-clock.ts';
export type { InProcessTransport } from './rpc/call/in-process.ts';
export type { RunningServer } from './host/running-server.ts';
export { type MemoryServer, startServer } from './server.ts';
