import { describe, expect, it } from 'vitest';
import { FEATURE_LEVEL } from '../../../server/lib/feature-level.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { PeerMessage } from '../../../server/node/ports.ts';
import { QuorumClock } from '../../../server/node/quorum-clock.ts';
import { encodeFrames, messagesFrom } from '../../../server/rpc/peer/peer-frames.ts';

const HOUR = 3_600_000;
const START = Date.UTC(2030, 0, 1);

/** Members whose wall clocks are off by `offsets`. Messages pass through the wire format and arrive at once. */
class Members {
  readonly running = new Map<number, QuorumClock>();
  /** The rates of the monotonic clocks. */
  readonly rates: number[] = [];
  /** How far the monotonic clocks have jumped. */
  readonly jumps: number[] = [];
  voters: bigint[];
  #now = 0;
  readonly offsets: number[];

  constructor(offsets: number[]) {
    this.offsets = offsets;
    this.voters = offsets.map((_, id) => BigInt(id));
  }

  start(ids = [...this.offsets.keys()]): this {
    for (const id of ids) {
      const send = (to: bigint, message: PeerMessage): void => {
        const decoded = encodeFrames([message]).flatMap((frame) => messagesFrom(Buffer.concat(frame)));
        for (const one of decoded) this.running.get(Number(to))?.receive(BigInt(id), one);
      };
      const clock = new QuorumClock({
        raft: { id: BigInt(id), conf: { voters: this.voters, learners: [] } },
        boot: 2,
        transport: { send, levelOf: () => FEATURE_LEVEL },
        clock: { now: () => this.#nowOf(id), wallTime: () => START + this.#now + (this.offsets[id] ?? 0) },
        logger: silentLogger,
        options: { electionMs: 1_000 },
      });
      this.running.set(id, clock);
    }
    return this.advance(4_000);
  }

  advance(ms: number, stepMs = 2_000): this {
    for (let left = ms; left > 0; left -= stepMs) {
      this.#now += stepMs;
      for (const [id, clock] of this.running) clock.tick(this.#nowOf(id));
    }
    return this;
  }

  /** The whole seconds by which each running member's time is ahead of true time. */
  get errors(): (number | 'unknown')[] {
    const times = [...this.running.values()].map((clock) => clock.read().timeMs);
    return times.map((time) => (time === 0 ? 'unknown' : Math.round((time - START - this.#now) / 1_000) + 0));
  }

  #nowOf(id: number): number {
    return this.#now * (this.rates[id] ?? 1) + (this.jumps[id] ?? 0);
  }
}

describe.each([HOUR, -HOUR])('QuorumClock with one wall clock that is off by %d ms', (offset) => {
  it.each([3, 4, 5])('keeps true time on %d members, also when that clock is stepped', (count) => {
    const zeros = Array.from({ length: count }, () => 0);
    const members = new Members(zeros.with(0, offset)).start();
    for (const next of [offset, -offset, 0]) {
      members.offsets[0] = next;
      expect(members.advance(60_000).errors).toEqual(zeros);
    }
  });

  it('keeps true time when the wrong member restarts while a correct one is down', () => {
    const members = new Members([offset, 0, 0]).start();
    members.running.delete(2);
    expect(members.advance(60_000).start([0]).advance(60_000).errors).toEqual([0, 0]);
  });

  it('waits for a third clock when the whole cluster starts', () => {
    const members = new Members([offset, 0, 0]).start([0, 1]);
    expect(members.advance(20_000).errors).toEqual(['unknown', 'unknown']);
    expect(members.start([2]).errors).toEqual([0, 0, 0]);
  });

  it('follows the later clock if no third member starts within 30 s', () => {
    const members = new Members([offset, 0, 0]).start([0, 1]).advance(32_000);
    const later = Math.max(0, offset / 1_000);
    expect(members.errors).toEqual([later, later]);
    expect(members.start([2]).errors).toEqual([later, later, later]);
  });

  it('keeps true time on a learner that knows only the wrong member as a voter', () => {
    const members = new Members([offset, 0, 0]).start();
    members.voters = [0n];
    expect(members.start([3]).errors).toEqual([0, 0, 0, 0]);
  });
});

describe('QuorumClock', () => {
  it.each([1, 3])('runs 10%% slower until it meets %d wall clocks that were set back', (count) => {
    const members = new Members(Array.from({ length: count }, () => 100_000)).start();
    members.offsets.fill(0);
    expect(new Set(members.advance(500_000).errors)).toEqual(new Set([50]));
    expect(members.running.get(0)?.read().leadMs).toBeCloseTo(50_000, -3);
    expect(new Set(members.advance(600_000).errors)).toEqual(new Set([0]));
  });

  it.each([
    ['forward', -HOUR],
    ['back by more than a day', 25 * HOUR],
  ])('follows wall clocks that were all set %s', (_title, offset) => {
    const members = new Members([offset, offset, offset]).start();
    members.offsets.fill(0);
    expect(members.advance(4_000).errors).toEqual([0, 0, 0]);
  });

  it.each([0, HOUR])('keeps true time when a monotonic clock jumps an hour and its wall clock %d ms', (offset) => {
    const members = new Members([0, 0, 0]).start();
    members.jumps[0] = HOUR;
    members.offsets[0] = offset;
    expect(members.advance(2_000).errors).toEqual([0, 0, 0]);
  });

  it('counts a pause of all members in full', () => {
    expect(new Members([HOUR, 0, 0]).start().advance(HOUR, HOUR).errors).toEqual([0, 0, 0]);
  });

  it('does not accumulate the drift of the monotonic clocks', () => {
    const members = new Members([HOUR, 0, 0]);
    members.rates.push(1.01, 0.99, 1.005);
    expect(members.start().advance(HOUR / 4).errors).toEqual([0, 0, 0]);
  });

  it.each([
    ['accepts a recent response', { boot: 2, sentAt: 4_000 }, -4],
    ['ignores a response to an earlier process', { boot: 1, sentAt: 4_000 }, 'unknown'],
    ['ignores a late response', { boot: 2, sentAt: 1_000 }, 'unknown'],
  ])('%s', (_title, echo, error) => {
    const members = new Members([0, 0, 0]).start([0]);
    members.running.get(0)?.receive(1n, { kind: 'clockResponse', ...echo, wallMs: START, timeMs: START });
    expect(members.errors).toEqual([error]);
  });
});
