/** Enumerates the state machine of a callback: every policy, every reachable state and every event. */
import { describe, expect, it } from 'vitest';
import { type CallbackEvent, type Phase, POLICIES, type Policy, step } from '../../../client/core/callback-fate.ts';

const SETTLING: readonly CallbackEvent[] = ['return', 'earlyReturn', 'throw'];
const EVENTS: readonly CallbackEvent[] = [
  ...(['stop', 'loss', 'removal', 'progress', 'stall', 'hang', 'stopTimeout', 'overrun'] as const),
  ...SETTLING,
];

/** A phase, with the facts of the events that have led to it. */
interface State {
  readonly phase: Phase;
  readonly hasEnd: boolean;
  readonly hasStalled: boolean;
  readonly isOwner: boolean;
  readonly isSettled: boolean;
}

function transitionsOf(policy: Policy) {
  const first: State = { phase: 'running', hasEnd: false, hasStalled: false, isOwner: true, isSettled: false };
  const states = new Map([[JSON.stringify(first), first]]);
  const transitions = [];
  for (const from of states.values()) {
    for (const event of EVENTS) {
      const { next, effects, end } = step(policy, from.phase, event);
      const to: State = {
        phase: next,
        hasEnd: from.hasEnd || end !== undefined,
        hasStalled: from.hasStalled || effects.includes('forfeitStalled'),
        isOwner: from.isOwner && !['loss', 'removal', 'stall', 'stopTimeout'].includes(event),
        isSettled: from.isSettled || SETTLING.includes(event),
      };
      states.set(JSON.stringify(to), to);
      transitions.push({ from, event, effects, end, to });
    }
  }
  return transitions;
}

describe.each(Object.entries(POLICIES))('every transition of a %s', (_, policy) => {
  const transitions = transitionsOf(policy);
  type Transition = (typeof transitions)[number];
  const isActive = ({ from }: Transition): boolean => !from.hasEnd;

  it.each<[string, (transition: Transition) => boolean, (transition: Transition) => boolean]>([
    ['ends the call at most once', (t) => t.from.hasEnd, (t) => t.end === undefined],
    ['ends the call when the callback has settled', (t) => t.to.isSettled, (t) => t.to.hasEnd],
    ['has no effect after the callback has settled', (t) => t.from.isSettled, (t) => t.effects.length === 0],
    [
      'is done only by a return without a stall',
      (t) => t.end === 'done',
      (t) => !t.from.hasStalled && t.event !== 'throw',
    ],
    [
      'interrupts recorded work that its owner leaves early',
      (t) => t.event === 'earlyReturn' && t.from.isOwner && isActive(t),
      (t) => t.end === (policy.isRecorded ? 'interrupted' : 'done'),
    ],
    [
      'starts the stopTimeout on the first stop of an owner',
      (t) => t.event === 'stop',
      (t) => t.effects.includes('beginStop') === (t.from.phase === 'running'),
    ],
    [
      'takes the ownership at the stopTimeout',
      (t) => t.event === 'stopTimeout' && isActive(t),
      (t) => t.effects.includes('forfeit') === t.from.isOwner,
    ],
    [
      'takes the ownership at the first stall',
      (t) => t.event === 'stall' && isActive(t),
      (t) => t.effects.includes('forfeitStalled') !== t.from.hasStalled,
    ],
    [
      'leaves no callback running as the owner',
      (t) => t.to.phase === 'left' && t.event !== 'overrun' && isActive(t),
      (t) => !t.to.isOwner,
    ],
    [
      'logs the error that the call no longer receives',
      (t) => t.event === 'throw' && !t.from.isSettled,
      (t) => t.effects.includes('logLateError') === t.from.hasEnd,
    ],
  ])('%s', (_title, applies, holds) => {
    const selected = transitions.filter(applies);
    expect(selected).not.toEqual([]);
    expect(selected.filter((transition) => !holds(transition))).toEqual([]);
  });
});

it('the recipes differ only as the contract lists', () => {
  const endOf = (policy: Policy, phase: Phase, event: CallbackEvent): string => {
    const { end = 'waits', effects } = step(policy, phase, event);
    return effects.includes('abortSignals') ? `${end}+abort` : end;
  };
  const rows = Object.entries(POLICIES).map(([kind, policy]) =>
    [
      kind,
      policy.stopTimeout,
      ...(['return', 'earlyReturn', 'throw', 'stopTimeout', 'stall'] as const).map((event) =>
        endOf(policy, 'stopping', event),
      ),
      step(policy, 'running', 'loss').effects.includes('startOverrunTimer')
        ? endOf(policy, 'lost', 'overrun')
        : 'untimed',
    ].join(' '),
  );
  expect(rows).toEqual([
    'lock Infinity done done failed waits waits waits',
    'webLock Infinity done done failed waits waits overrun',
    'term Infinity done+abort done+abort failed+abort waits waits overrun',
    'graceTerm Infinity done+abort done+abort failed+abort waits waits overrun',
    'once Infinity done interrupted+abort failed+abort waits waits untimed',
    'cronRun Infinity done interrupted+abort failed+abort overrun stalled waits',
    'job 30000 done interrupted+abort failed+abort waits stalled untimed',
    'batch 30000 done interrupted+abort failed+abort waits waits waits',
    'partition 10000 done done failed+abort waits stalled untimed',
    'item 10000 done done failed+abort waits stalled untimed',
  ]);
});
