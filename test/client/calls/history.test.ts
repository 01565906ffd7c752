import { expect, it } from 'vitest';
import { History } from '../../../client/calls/history.ts';
import { type Revision, revision } from '../../../client/core/ids.ts';
import { VirtualClock } from '../../server/node/virtual-clock.ts';

it('the SDK does not mistake an outdated response for a rollback of the cluster revision, and queries again', async () => {
  const events: string[] = [];
  const answers: ((newest: Revision) => void)[] = [];
  const history = new History({
    clock: new VirtualClock(),
    random: { below: () => 0 },
    stats: { seenRevision: 100 },
    onReplaced: () => events.push('replaced'),
  });
  history.begin(() => new Promise((resolve) => void answers.push(resolve)));
  const verifyAt = (deliveredRevision: number): void =>
    history.verify({
      deliveredRevision,
      resetHistory: (from) => events.push(`${deliveredRevision} resyncs from ${from}`),
    });
  verifyAt(100);
  history.saw(105);
  verifyAt(105);
  answers[0]?.(revision(100));
  await new Promise((done) => void setImmediate(done));
  expect(answers).toHaveLength(2);
  answers[1]?.(revision(105));
  await new Promise((done) => void setImmediate(done));
  expect([events, history.seen]).toEqual([[], 105]);
});
