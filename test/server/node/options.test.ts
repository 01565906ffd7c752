import { describe, expect, it } from 'vitest';
import { InvariantError } from '../../../common/assert.ts';
import { raftConfig, requestTimeoutMs, tickMs } from '../../../server/node/options.ts';
import { assertConfig } from '../../../server/raft/config.ts';
import { TEST_OPTIONS } from './node-cluster.ts';

describe('Raft node options', () => {
  it('use ten ticks per heartbeat interval', () => {
    expect(tickMs(TEST_OPTIONS)).toBe(10);
    expect(raftConfig(TEST_OPTIONS, 4n, 7)).toMatchObject({ id: 4n, boot: 7, heartbeatTicks: 10, electionTicks: 100 });
  });

  it('give a valid Raft configuration for a wide range of heartbeat and election timeouts', () => {
    for (const [heartbeatMs, electionMs] of [
      [1, 2],
      [7, 70],
      [100, 1000],
      [333, 1000],
      [1000, 50_000],
    ] as const) {
      const config = raftConfig({ ...TEST_OPTIONS, heartbeatMs, electionMs }, 1n, 1);
      expect(() => assertConfig(config)).not.toThrow();
      const millis = config.electionTicks * tickMs({ ...TEST_OPTIONS, heartbeatMs });
      expect(Math.abs(millis - electionMs)).toBeLessThanOrEqual(heartbeatMs / 20);
    }
  });

  it('refuse an election timeout shorter than two heartbeats', () => {
    expect(() => raftConfig({ ...TEST_OPTIONS, heartbeatMs: 501 }, 1n, 1)).toThrow(InvariantError);
    expect(() => raftConfig({ ...TEST_OPTIONS, heartbeatMs: 500 }, 1n, 1)).not.toThrow();
  });

  it('set the request timeout to 5 s plus two election timeouts', () => {
    expect(requestTimeoutMs(TEST_OPTIONS)).toBe(7000);
  });

  it('can override one Raft limit without changing the others', () => {
    const config = raftConfig({ ...TEST_OPTIONS, raft: { uncommittedBytesMax: 5 } }, 1n, 1);
    expect(config.uncommittedBytesMax).toBe(5);
    expect(config.appendBytesMax).toBe(raftConfig(TEST_OPTIONS, 1n, 1).appendBytesMax);
  });
});
