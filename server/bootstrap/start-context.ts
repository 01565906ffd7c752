import type { ReadScale } from '../membership/stateful-set.ts';
import type { DataPaths } from '../storage/restart-check.ts';
import type { ProcessParts } from '../wiring/parts.ts';
import type { StartupPeerPort } from './cluster-info.ts';
import type { ResolveSrv } from './dns-discovery.ts';
import type { WaitOptions } from './startup-wait.ts';
import type { DiskSpace } from './wait-for-disk.ts';

/** The objects that every step of the startup sequence receives. */
export interface StartContext extends ProcessParts, WaitOptions {
  readonly peerPort: StartupPeerPort;
  /** `--data-dir` as it was given. The member's `config` has the resolved path. */
  readonly dataPath: Pick<DataPaths, 'configured' | 'isRelative'>;
  readonly diskSpace: DiskSpace;
  readonly readScale: ReadScale;
  readonly resolveSrv: ResolveSrv;
}
