/**
 * Adds what `quorate/testing` omits to a test cluster: the members' work checks, and the clients' reports. The parts come
 * from the checkout under test, and are connected as in server/bootstrap/start-services.ts.
 */
import type { CoordinationDefinition } from '../../../../proto/gen/quorate/v1/coordination.ts';
import type { StuckResponse, StuckWork } from '../../../../proto/gen/quorate/v1/diagnosis.ts';
import type { ReportRequest } from '../../../../proto/gen/quorate/v1/report.ts';
import type { NodeDiagnosis } from '../../../../server/member/diagnosis/node-diagnosis.ts';
import type { RevisionTime, RevisionTimes } from '../../../../server/member/maintenance/revision-times.ts';
import type { RecipeIndex } from '../../../../server/member/recipe-index.ts';
import type { ReportedWork } from '../../../../server/member/work/reported-work.ts';
import type { ClusterStats } from '../../../../server/metrics/cluster-stats.ts';
import type { GrantStats } from '../../../../server/metrics/grant-stats.ts';
import type { outcomesFromWire } from '../../../../server/rpc/admin/work-outcomes.ts';
import type { serveWork } from '../../../../server/rpc/admin/work-service.ts';
import type { UnaryCalls, UnaryMethod } from '../../../../server/rpc/call/unary-calls.ts';
import type { decodeMessage, encodeMessage } from '../../../../server/rpc/framing/codec.ts';
import type { NodeParts, ProcessParts } from '../../../../server/wiring/parts.ts';
import type { createWorkChecks } from '../../../../server/wiring/work-checks.ts';
import type { VirtualCluster } from '../../../../testing/cluster.ts';
import type { MemberHost, Serving } from '../../../../testing/member-host.ts';
import { loadProduct, type Product } from '../product.ts';

export interface CheckedProduct extends Product {
  readonly CoordinationDefinition: typeof CoordinationDefinition;
  readonly ClusterStats: typeof ClusterStats;
  readonly GrantStats: typeof GrantStats;
  readonly RecipeIndex: typeof RecipeIndex;
  readonly RevisionTimes: typeof RevisionTimes;
  readonly createWorkChecks: typeof createWorkChecks;
  readonly decodeMessage: typeof decodeMessage;
  readonly encodeMessage: typeof encodeMessage;
  readonly outcomesFromWire: typeof outcomesFromWire;
  readonly serveWork: typeof serveWork;
}

const MODULES = [
  'proto/quorate/v1/coordination.js',
  'server/member/maintenance/revision-times.js',
  'server/member/recipe-index.js',
  'server/metrics/cluster-stats.js',
  'server/metrics/grant-stats.js',
  'server/rpc/admin/work-outcomes.js',
  'server/rpc/admin/work-service.js',
  'server/rpc/framing/codec.js',
  'server/wiring/work-checks.js',
];

export function loadCheckedProduct(checkout: string): Promise<CheckedProduct> {
  return loadProduct(checkout, MODULES) as Promise<CheckedProduct>;
}

/** One process of a member. */
export interface CheckedMember extends Pick<Serving, 'node' | 'process'> {
  readonly name: string;
  readonly startedAt: number;
  readonly outcomes: ReportedWork;
  /** Calls the handler of Diagnosis.Stuck without a connection, so that it also works in an outage. */
  readonly stuck: () => Promise<readonly StuckWork[]>;
}

type Handler = (request: unknown, context: object) => Promise<unknown>;

/** Returns the live list of the members' processes, including the ended ones. No fault may cut members off from each other. */
export function addWorkChecks(product: CheckedProduct, cluster: VirtualCluster): readonly CheckedMember[] {
  const members: CheckedMember[] = [];
  const forward = async (peer: bigint, { outcomes }: ReportRequest): Promise<void> => {
    const member = members.findLast(({ node }) => node.id === peer);
    member?.process.defer(() => member.outcomes.fromPeer(product.outcomesFromWire(outcomes)));
  };
  for (const host of cluster.members) {
    const saved = {
      loaded: [] as readonly RevisionTime[],
      save: (samples: readonly RevisionTime[]): void => void (saved.loaded = samples),
    };
    onServing(host, (serving) => {
      const checks = attach(product, serving, saved, forward);
      members.push({ ...serving, ...checks, name: host.name, startedAt: cluster.now });
    });
  }
  // The cluster registers a process before its client connects.
  const register = cluster.clients.set.bind(cluster.clients);
  cluster.clients.set = (name, process) => {
    Object.assign(process.transport, { isSimulated: false });
    return register(name, process);
  };
  return members;
}

/** Calls `listener` now, and after each restart before the member applies its first entry. */
function onServing(host: MemberHost, listener: (serving: Serving) => void): void {
  let current: Serving | undefined;
  const set = (serving: Serving | undefined): void => {
    current = serving;
    if (serving !== undefined) listener(serving);
  };
  set(host.serving);
  Object.defineProperty(host, 'serving', { get: () => current, set });
}

function attach(
  product: CheckedProduct,
  { node, store, process: clock, server, diagnosis }: Serving,
  saved: ConstructorParameters<typeof RevisionTimes>[0]['saved'],
  delegate: (peer: bigint, request: ReportRequest) => Promise<void>,
): Pick<CheckedMember, 'outcomes' | 'stuck'> {
  const grants = new product.GrantStats(clock);
  const observer = new product.ClusterStats(clock, grants, () => node.core.role === 'leader');
  const notify = node.stateListeners.applied.bind(node.stateListeners);
  node.stateListeners.applied = (command, applied, origin) => {
    observer.applied(command, applied, origin.stamp);
    notify(command, applied, origin);
  };
  const times = new product.RevisionTimes({ node, clock, saved });
  const member = { recipes: new product.RecipeIndex(node, clock) };
  const { work, outcomes, workSets } = product.createWorkChecks(
    { page: { grants }, clock } as unknown as ProcessParts,
    { node, store, member, transport: { reports: { delegate } } } as unknown as NodeParts,
    times,
    diagnosis as NodeDiagnosis,
  );
  const begin = (): void => grants.begin(node.machine);
  begin();
  node.onEvents(() => undefined, begin);
  times.start();
  outcomes.start();
  workSets.start();

  const handlers = new Map<string, (request: Uint8Array) => Promise<unknown>>();
  const serve = ({ fullName }: { fullName: string }, method: UnaryMethod<unknown, unknown>, handler: Handler): void => {
    const handle = (request: Uint8Array) =>
      handler(product.decodeMessage(method.requestType, request), { options: {} });
    handlers.set(method.name, handle);
    server.methods.unary.set(`/${fullName}/${method.name}`, (call) => {
      void handle(call.request).then((response) => call.respond(product.encodeMessage(method.responseType, response)));
    });
  };
  product.serveWork({ serve } as unknown as UnaryCalls, work, outcomes);
  const stuck = handlers.get('Stuck') as (request: Uint8Array) => Promise<StuckResponse>;
  return { outcomes, stuck: async () => (await stuck(new Uint8Array())).work };
}
