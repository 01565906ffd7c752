/** The `replay` option of `explore`: its validation, its plan, and its text in a failure message. */
import { checkInteger, invalid } from '../../client/core/numbers.js';
import { checkOptions, DEFAULT_POLICY, type NamesOf, rejectAll } from '../../client/core/option-names.js';
import type { Fault, FaultEvent, FaultKind, FaultTrigger } from '../api.js';
import { checkedSpan } from '../cluster.js';
import type { FaultPlan } from './injector.js';

export const FAULT_KINDS: readonly FaultKind[] = [
  'pauseClient',
  'isolateClient',
  'dropReply',
  'killClient',
  'crashMember',
  'pauseMember',
  'partition',
];
const EVENTS: readonly FaultEvent[] = ['request', 'reply', 'grant'];
const FAULT_FIELDS: NamesOf<Fault> = { kind: true, targets: true, duration: true, at: true };
const TRIGGER_FIELDS: NamesOf<FaultTrigger> = { client: true, event: true, count: true };
const FAULTS_MAX = 10_000;

export function replayPlan(faults: readonly Fault[]): FaultPlan {
  return (injector) => {
    for (const fault of faults) if (typeof fault.at === 'number') injector.at(fault.at, () => injector.inject(fault));
    return ({ client, event, count }) =>
      faults.filter(
        ({ at }) => typeof at !== 'number' && at.client === client && at.event === event && at.count === count,
      );
  };
}

export function checkReplay(faults: readonly Fault[]): void {
  if (!Array.isArray(faults)) throw invalid('replay must be a list of faults', faults);
  checkInteger('the number of faults in replay', faults.length, 0, FAULTS_MAX);
  for (const fault of faults as readonly Fault[]) checkFault(fault);
}

function checkFault(fault: Fault): void {
  if (typeof fault !== 'object' || fault === null) throw invalid('a fault must be an object', fault);
  checkOptions(DEFAULT_POLICY, 'a fault', fault, FAULT_FIELDS, rejectAll);
  const { kind, targets, duration, at } = fault;
  if (!FAULT_KINDS.includes(kind)) throw invalid(`a fault's kind must be one of ${FAULT_KINDS.join(', ')}`, kind);
  if (!Array.isArray(targets) || targets.length === 0 || targets.some((name) => typeof name !== 'string'))
    throw invalid("a fault's targets must be a list of names", targets);
  if (kind !== 'partition' && targets.length > 1) throw invalid(`${kind} must have one target`, targets);
  checkedSpan("a fault's duration", duration);
  if (typeof at !== 'object' || at === null) return void checkedSpan("a fault's time", at);
  checkOptions(DEFAULT_POLICY, "a fault's event", at, TRIGGER_FIELDS, rejectAll);
  if (typeof at.client !== 'string') throw invalid("the client of a fault's event must be a name", at.client);
  if (!EVENTS.includes(at.event)) throw invalid(`a fault's event must be one of ${EVENTS.join(', ')}`, at.event);
  checkInteger("the count of a fault's event", at.count, 1);
}

/** Returns the fault as source code. */
export function formatFault({ kind, targets, duration, at }: Fault): string {
  const quote = (name: string): string => (/^[\w .:/-]*$/.test(name) ? `'${name}'` : JSON.stringify(name));
  const when =
    typeof at === 'number' ? at : `{ client: ${quote(at.client)}, event: '${at.event}', count: ${at.count} }`;
  return `{ kind: '${kind}', targets: [${targets.map(quote).join(', ')}], duration: ${duration}, at: ${when} }`;
}
