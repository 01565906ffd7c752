import { describe, expect, it, vi } from 'vitest';
import type { Clock } from '../../../../client/lib/clock.js';
import { PauseMonitor } from '../../../../client/recipes/runtime/pause-monitor.js';
import { startWithClients } from '../../fixture.js';

describe('PauseMonitor', () => {
  it.each(['its callbacks have ended', 'its client has closed'])(
    'shares one timer, and stops it when %s',
    async (end) => {
      const { cluster, client } = await startWithClients();
      const setTimer = vi.fn<Clock['setTimer']>(client.clock.setTimer.bind(client.clock));
      const deps = { clock: { ...client.clock, setTimer }, tasks: { isClosed: false } };
      const monitor = new PauseMonitor();
      monitor.onCallbackStarted(deps);
      monitor.onCallbackStarted(deps);
      monitor.onCallbackEnded();
      await cluster.advance(900);
      expect(setTimer).toHaveBeenCalledTimes(4);

      if (end === 'its client has closed') deps.tasks.isClosed = true;
      else monitor.onCallbackEnded();
      await cluster.advance(5_000);
      expect(setTimer).toHaveBeenCalledTimes(4);
    },
  );
});
