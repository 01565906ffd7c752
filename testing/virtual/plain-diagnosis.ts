/** Creates a NodeDiagnosis for tests, with no disk, certificates or configuration warnings. */
import type { KvMember } from '../../server/member/kv-member.ts';
import { silentLogger } from '../../server/lib/logger.ts';
import { NodeDiagnosis, type NodeDiagnosisDeps } from '../../server/member/diagnosis/node-diagnosis.ts';
import { HeapAccount } from '../../server/lib/heap-account.ts';

type Needed = 'node' | 'store' | 'transport' | 'stats' | 'clock' | 'clusterId' | 'electionMs';

export interface PlainDiagnosisDeps extends Pick<NodeDiagnosisDeps, Needed>, Partial<Omit<NodeDiagnosisDeps, Needed>> {
  readonly kv: KvMember;
}

export function plainDiagnosis({ kv, ...deps }: PlainDiagnosisDeps): NodeDiagnosis {
  return new NodeDiagnosis({
    facts: { name: 'm', version: '1.2.3', runtime: 'v20', engine: 'memory' },
    quotaBytes: 0,
    heap: new HeapAccount(),
    logger: silentLogger,
    spaceReport: () => ({ space: [], historyMs: 0, retentionMs: 0, pressureCompactions: 0 }),
    disk: () => undefined,
    diskCallMs: () => 0,
    certificateEndsMs: () => 0,
    watchersBehind: () => kv.watchersBehind,
    lockWaiters: () => 0,
    hotPrefixes: () => kv.hotPrefixes,
    problemOf: () => undefined,
    warnings: () => [],
    failedChecks: () => Promise.resolve([]),
    ...deps,
  });
}
