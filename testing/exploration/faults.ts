/** The faults that `explore` injects. The public `FaultKind` must not grow, so a public `Fault` marks the newer kinds. */
import type { Fault, FaultKind } from '../api.ts';

/** `stopClient` and `replaceClient` are deploys, whose successor starts after or before the signal. */
export type Kind = FaultKind | 'stopClient' | 'replaceClient' | 'failCall' | 'crashCluster' | 'isolateCluster';

export interface PlannedFault extends Omit<Fault, 'kind' | 'deploy' | 'outage'> {
  readonly kind: Kind;
}

export const FAULT_KINDS: readonly FaultKind[] = [
  'pauseClient',
  'isolateClient',
  'dropReply',
  'killClient',
  'crashMember',
  'pauseMember',
  'partition',
];
export const DEPLOY_KINDS: readonly Kind[] = ['stopClient', 'replaceClient'];
export const OUTAGE_KINDS: readonly Kind[] = ['crashCluster', 'isolateCluster'];
/** The faults that hit only instances from `spawn`. */
export const INSTANCE_KINDS: readonly Kind[] = ['killClient', ...DEPLOY_KINDS, 'failCall'];

export function fromPublic({ deploy, outage, ...fault }: Fault): PlannedFault {
  if (outage === true) return { ...fault, kind: fault.kind === 'partition' ? 'isolateCluster' : 'crashCluster' };
  if (deploy !== undefined) return { ...fault, kind: deploy === 'stopFirst' ? 'stopClient' : 'replaceClient' };
  return fault.kind === 'dropReply' && fault.step !== undefined ? { ...fault, kind: 'failCall' } : fault;
}

export function toPublic({ kind, ...fault }: PlannedFault): Fault {
  if (kind === 'crashCluster') return { kind: 'crashMember', ...fault, outage: true };
  if (kind === 'isolateCluster') return { kind: 'partition', ...fault, outage: true };
  if (kind === 'stopClient') return { kind: 'killClient', ...fault, deploy: 'stopFirst' };
  if (kind === 'replaceClient') return { kind: 'killClient', ...fault, deploy: 'startFirst' };
  return { kind: kind === 'failCall' ? 'dropReply' : kind, ...fault };
}
