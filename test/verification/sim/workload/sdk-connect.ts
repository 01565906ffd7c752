/** Starts a simulated SDK process and connects it to the cluster. */
import type { Client } from '../../../../client/client.ts';
import { connect, type ConnectOptions } from '../../../../client/index.ts';
import { isQuorateError } from '../../../../client/core/quorate-error.ts';
import { withSeededIds } from '../../../../testing/virtual/draws.ts';
import type { SdkProcess, SdkProcessOptions, WorkloadDeps } from '../world/workload-deps.ts';
import type { Findings } from './findings.ts';

const CONNECT_MS = 10_000;
const PAUSE_MS = 200;

export interface SdkConnectArgs {
  readonly deps: WorkloadDeps;
  readonly findings: Findings;
  readonly process: SdkProcessOptions;
  /** Returns additional `connect` options for the process with this name. */
  readonly optionsOf?: (name: string) => ConnectOptions;
}

/** Retries until connected. Each try is a new process with the current addresses, since old members may be gone. */
export async function connectSdk({ deps, findings, process: wanted, optionsOf }: SdkConnectArgs): Promise<{
  readonly client: Client;
  readonly process: SdkProcess;
}> {
  for (;;) {
    const process = deps.sdk.begin(wanted);
    const { name, addresses, transport, clock, random } = process;
    const options = {
      ...optionsOf?.(name),
      name,
      transport,
      clock,
      random: withSeededIds(random),
      connectTimeout: CONNECT_MS,
    };
    const client = await connect(addresses, options).catch((error: unknown) => {
      if (!isQuorateError(error, 'UNAVAILABLE')) findings.add('sdk', `${name} cannot connect: ${String(error)}`);
    });
    if (client !== undefined) return { client, process };
    process.end();
    await new Promise<void>((resolve) => deps.clock.setTimer(resolve, PAUSE_MS));
  }
}
