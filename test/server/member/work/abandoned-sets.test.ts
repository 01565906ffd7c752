import { describe, expect, it } from 'vitest';
import { itemId } from '../../../../common/platform/item-id.ts';
import { ABANDONED_SETS_MAX, AbandonedSets } from '../../../../server/member/work/abandoned-sets.ts';
import type { Command } from '../../../../server/state/model/command.ts';
import type { Event } from '../../../../server/state/model/result.ts';
import { StateMachine } from '../../../../server/state/state-machine.ts';
import { expire, grant, put, revoke } from '../../state/commands.ts';

function start() {
  const machine = StateMachine.create({ members: [] });
  const listeners = { applied(_events: readonly Event[]) {}, reloaded() {} };
  const sets = new AbandonedSets({
    machine,
    onEvents: (applied, reloaded) => Object.assign(listeners, { applied, reloaded }),
  });
  const runWorker = (set: string, end: Command = expire(0, 1n), record = '{"count":2}'): void => {
    for (const command of [grant(1n), put(`partitions/${set}/workers/1`, record, { lease: 1n }), end])
      listeners.applied(machine.apply(command).events);
  };
  const reported = (ageMs = 60_000) => sets.check({ machine, ageOf: () => ageMs, itemId }).map(({ name }) => name);
  return { machine, runWorker, reported, listeners };
}

describe('AbandonedSets', () => {
  it('reports a set for a day', () => {
    const { runWorker, reported } = start();
    runWorker('a');
    expect([0, 23, 24].map((hours) => reported(hours * 3_600_000))).toEqual([[], ['a'], []]);
  });

  it('forgets a set in which a later worker stopped gracefully', () => {
    const { runWorker, reported } = start();
    runWorker('a');
    runWorker('b');
    runWorker('a', revoke(1n));
    expect(reported()).toEqual(['b']);
  });

  it('forgets all sets after a snapshot, which skips events', () => {
    const { runWorker, reported, listeners } = start();
    runWorker('a');
    listeners.reloaded();
    expect(reported()).toEqual([]);
  });

  it('forgets the oldest set at its limit, and does not count a set that has another worker', () => {
    const { machine, runWorker, reported } = start();
    const names = Array.from({ length: ABANDONED_SETS_MAX + 1 }, (_, index) => `s${index}`);
    for (const name of names) runWorker(name);
    machine.apply(put('partitions/healthy/workers/2'));
    runWorker('healthy');
    expect(reported()).toEqual(names.slice(1));
  });

  it.each(['text', '{"count":-1}', '{"count":1.5}', '{"count":1e12}'])('ignores a key with the value %s', (record) => {
    const { runWorker, reported } = start();
    runWorker('a', undefined, record);
    expect(reported()).toEqual([]);
  });
});
