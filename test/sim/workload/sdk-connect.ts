/** A process of the SDK that has found the cluster, however long that takes. */
import type { Client } from '../../../client/client.js';
import { connect, type ConnectOptions } from '../../../client/connect.js';
import { isQuorateError } from '../../../client/core/quorate-error.js';
import type { SdkProcess, SdkProcessOptions, WorkloadPorts } from '../world/workload-ports.js';
import type { Findings } from './findings.js';

const CONNECT_MS = 10_000;
const PAUSE_MS = 200;

export interface SdkConnectParts {
  readonly ports: WorkloadPorts;
  readonly findings: Findings;
  readonly process: SdkProcessOptions;
  /** Of a process: what its client is told besides. */
  readonly optionsOf?: (name: string) => ConnectOptions;
}

/** Who finds nobody is begun anew with the members of that moment: those it knows may all be gone for good. */
export async function connectSdk({ ports, findings, process: wanted, optionsOf }: SdkConnectParts): Promise<{
  readonly client: Client;
  readonly process: SdkProcess;
}> {
  for (;;) {
    const process = ports.sdk.begin(wanted);
    const { name, addresses, transport, clock, random } = process;
    const options = { ...optionsOf?.(name), name, transport, clock, random, connectTimeout: CONNECT_MS };
    const client = await connect(addresses, options).catch((error: unknown) => {
      if (!isQuorateError(error, 'UNAVAILABLE')) findings.add('sdk', `${name} cannot connect: ${String(error)}`);
    });
    if (client !== undefined) return { client, process };
    process.end();
    await new Promise<void>((resolve) => ports.clock.setTimer(resolve, PAUSE_MS));
  }
}
