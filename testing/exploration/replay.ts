/** The `replay` option of `explore`: its validation, its plan, and its text in a failure message. */
import { checkInteger, invalid } from '../../client/core/numbers.ts';
import { checkOptions, type NamesOf } from '../../client/core/option-names.ts';
import type { Fault, FaultEvent, FaultKind, FaultTrigger } from '../api.ts';
import { checkedSpan } from '../cluster.ts';
import { nameOf } from '../steps/process-steps.ts';
import { FAULT_KINDS, type PlannedFault, toPublic } from './faults.ts';
import type { ClientStep, FaultPlan } from './injector.ts';

const STEP_KINDS: readonly FaultKind[] = ['pauseClient', 'killClient', 'dropReply'];
const EVENTS: readonly FaultEvent[] = ['request', 'reply', 'grant'];
const FAULT_FIELDS: NamesOf<Fault> = {
  kind: true,
  targets: true,
  duration: true,
  at: true,
  step: true,
  stepName: true,
  deploy: true,
  outage: true,
};
const TRIGGER_FIELDS: NamesOf<FaultTrigger> = { client: true, event: true, count: true };
const FAULTS_MAX = 10_000;

/** A fault with `point` hits the process that makes the `step`-th visit of that point. Only shrinking creates these. */
export type ReplayedFault = PlannedFault & { readonly point?: string };

export function replayPlan(faults: readonly ReplayedFault[]): FaultPlan {
  return (injector) => {
    const atSteps = faults.filter(({ step }) => step !== undefined);
    for (const fault of faults)
      if (typeof fault.at === 'number' && fault.step === undefined) injector.at(fault.at, () => injector.inject(fault));
    let visits = 0;
    const atStep = (reached: ClientStep): void => {
      for (const { kind, targets, duration, step, point } of atSteps) {
        if (point === reached.point) visits += 1;
        const isDue =
          point === undefined
            ? targets[0] === reached.client && step === reached.count
            : point === reached.point && step === visits;
        if (isDue) injector.injectAtStep(kind, reached, duration);
      }
    };
    return {
      atStep: atSteps.length > 0 ? atStep : undefined,
      atEvent: ({ client, event, count }) =>
        faults.filter(
          ({ at }) => typeof at !== 'number' && at.client === client && at.event === event && at.count === count,
        ),
    };
  };
}

/** Returns the plan of a test's own `replay`, which also compares the steps with their recorded names. */
export function verifiedReplayPlan(faults: readonly PlannedFault[]): FaultPlan {
  return (injector) => {
    const { atStep, atEvent } = replayPlan(faults)(injector);
    const verify = (reached: ClientStep): void => {
      const { client, count, place } = reached;
      for (const { stepName } of faults.filter(({ targets, step }) => targets[0] === client && step === count)) {
        const [subject, name] = [`step ${count} of ${JSON.stringify(client)}`, nameOf(reached)];
        if (stepName !== undefined && stepName !== name)
          injector.cluster.warnings.staleReplay(`${subject} was "${stepName}", and is now "${name}" at ${place.text}`);
      }
      atStep?.(reached);
    };
    return { atEvent, atStep: atStep && verify };
  };
}

/** Returns the faults of a replay that are not among the `hits` of its run. */
export function missedFaults(replay: readonly PlannedFault[], hits: readonly PlannedFault[]): readonly PlannedFault[] {
  const keyOf = ({ stepName: _name, ...fault }: PlannedFault): string => formatFault(fault);
  const keys = new Set(hits.map(keyOf));
  return replay.filter((fault) => !keys.has(keyOf(fault)));
}

export function checkReplay(faults: readonly Fault[]): void {
  if (!Array.isArray(faults)) throw invalid('replay must be a list of faults', faults);
  checkInteger('the number of faults in replay', faults.length, 0, FAULTS_MAX);
  for (const fault of faults as readonly Fault[]) checkFault(fault);
}

function checkFault(fault: Fault): void {
  if (typeof fault !== 'object' || fault === null) throw invalid('a fault must be an object', fault);
  checkOptions('a fault', fault, FAULT_FIELDS);
  const { kind, targets, duration, at, step, stepName, deploy, outage } = fault;
  if (!FAULT_KINDS.includes(kind)) throw invalid(`a fault's kind must be one of ${FAULT_KINDS.join(', ')}`, kind);
  if (!Array.isArray(targets) || targets.length === 0 || targets.some((name) => typeof name !== 'string'))
    throw invalid("a fault's targets must be a list of names", targets);
  if (outage === true && kind !== 'crashMember' && kind !== 'partition')
    throw invalid('the kind of an outage must be crashMember or partition', kind);
  if (kind !== 'partition' && outage !== true && targets.length > 1)
    throw invalid(`${kind} must have one target`, targets);
  checkedSpan("a fault's duration", duration);
  if (step !== undefined) {
    checkInteger("a fault's step", step, 1);
    if (at !== 0) throw invalid('a fault at a step must have at: 0', at);
    if (!STEP_KINDS.includes(kind)) throw invalid(`a fault at a step must be one of ${STEP_KINDS.join(', ')}`, kind);
  }
  if (stepName !== undefined && typeof stepName !== 'string')
    throw invalid("a fault's stepName must be a string", stepName);
  if (deploy !== undefined && (kind !== 'killClient' || !['stopFirst', 'startFirst'].includes(deploy)))
    throw invalid("a fault's deploy must be stopFirst or startFirst, and its kind killClient", deploy);
  if (typeof at !== 'object' || at === null) return void checkedSpan("a fault's time", at);
  checkOptions("a fault's event", at, TRIGGER_FIELDS);
  if (typeof at.client !== 'string') throw invalid("the client of a fault's event must be a name", at.client);
  if (!EVENTS.includes(at.event)) throw invalid(`a fault's event must be one of ${EVENTS.join(', ')}`, at.event);
  checkInteger("the count of a fault's event", at.count, 1);
}

/** Returns the fault as source code. */
export function formatFault(fault: PlannedFault): string {
  const { kind, targets, duration, at, step, stepName, deploy, outage } = toPublic(fault);
  const quote = (name: string): string => (/^[\w .:/-]*$/.test(name) ? `'${name}'` : JSON.stringify(name));
  const when =
    typeof at === 'number' ? at : `{ client: ${quote(at.client)}, event: '${at.event}', count: ${at.count} }`;
  const rest =
    (step === undefined ? '' : `, step: ${step}`) +
    (stepName === undefined ? '' : `, stepName: ${quote(stepName)}`) +
    (outage === true ? ', outage: true' : '') +
    (deploy === undefined ? '' : `, deploy: '${deploy}'`);
  return `{ kind: '${kind}', targets: [${targets.map(quote).join(', ')}], duration: ${duration}, at: ${when}${rest} }`;
}
