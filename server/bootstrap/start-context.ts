import type { ReadScale } from '../membership/stateful-set.js';
import type { DataPaths } from '../storage/restart-check.js';
import type { ProcessParts } from '../wiring/parts.js';
import type { StartupPeerPort } from './cluster-info.js';
import type { ResolveSrv } from './dns-discovery.js';
import type { WaitOptions } from './startup-wait.js';
import type { DiskSpace } from './wait-for-disk.js';

/** The objects that every step of the startup sequence receives. */
export interface StartContext extends ProcessParts, WaitOptions {
  readonly peerPort: StartupPeerPort;
  /** `--data-dir` as it was given. The member's `config` has the resolved path. */
  readonly dataPath: Pick<DataPaths, 'configured' | 'isRelative'>;
  readonly diskSpace: DiskSpace;
  readonly readScale: ReadScale;
  readonly resolveSrv: ResolveSrv;
}
