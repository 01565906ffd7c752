/** An SDK process with default options that holds a lock and watches a key. */
import { type Client, connect, type Grant } from '../../../../client/index.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import type { SdkProcess, WorkloadDeps } from '../world/workload-deps.ts';

export const KEY = 'config';

export interface Application {
  readonly client: Client;
  readonly lock: Grant;
  /** Whether the watch has delivered an event. */
  hasEvent: boolean;
}

export function connectClient(
  { name, addresses, transport, clock, random }: SdkProcess,
  deps: WorkloadDeps,
): Promise<Client> {
  const log = (message: string): void => deps.trace(`${name} logs: ${message}`);
  const logger = { debug: log, info: log, warn: log, error: log };
  return connect(addresses, { name, transport, clock, random: withSeededIds(random), logger });
}

export async function startApplication(process: SdkProcess, deps: WorkloadDeps): Promise<Application> {
  const client = await connectClient(process, deps);
  const app: Application = { client, lock: await client.mutex(process.name).acquire(), hasEvent: false };
  void watch(app);
  return app;
}

async function watch(app: Application): Promise<void> {
  for await (const { kind } of app.client.watch(KEY)) app.hasEvent ||= kind === 'events';
}
