import type { ProbeServer } from '../http/probe-server.js';
import type { Clock } from '../lib/clock.js';
import type { HeapAccount } from '../lib/heap-account.js';
import type { TokenScheme } from '../member/auth/tokens.js';
import type { ReadScale } from '../membership/stateful-set.js';
import type { MetricsPage } from '../metrics/metrics-page.js';
import type { Stats } from '../stats/stats.js';
import type { DiskCalls } from '../storage/disk-calls.js';
import type { PortCertificates } from '../wiring/certificates.js';
import type { StartupPeerPort } from './cluster-info.js';
import type { ResolveSrv } from './dns-discovery.js';
import type { WaitOptions } from './startup-wait.js';
import type { DiskSpace } from './wait-for-disk.js';

/** The objects that exist before the data directory is opened. Every step of the startup sequence receives them. */
export interface StartContext extends WaitOptions {
  readonly clock: Clock;
  readonly certificates: PortCertificates;
  readonly probes: ProbeServer;
  readonly peerPort: StartupPeerPort;
  readonly heap: HeapAccount;
  readonly stats: Stats;
  readonly page: MetricsPage;
  readonly tokens: TokenScheme;
  readonly diskCalls: DiskCalls;
  readonly diskSpace: DiskSpace;
  readonly readScale: ReadScale;
  readonly resolveSrv: ResolveSrv;
}
