import { afterEach, describe, expect, it } from 'vitest';
import type { PeerMessage } from '../../../server/node/ports.ts';
import type { Message } from '../../../server/raft/types.ts';
import { NodeCluster, type RunningMember } from './node-cluster.ts';
import { get, put } from './requests.ts';

let cluster: NodeCluster;
afterEach(() => expect(cluster.fatals).toEqual([]));

async function three(): Promise<{ leader: RunningMember; one: RunningMember; other: RunningMember }> {
  cluster = new NodeCluster(3);
  await cluster.startAll();
  const leader = await cluster.untilLeader();
  await cluster.quiet();
  const [one, other] = cluster.followers();
  if (one === undefined || other === undefined) throw new Error('no followers');
  return { leader, one, other };
}

function raft(message: Message): PeerMessage {
  return { kind: 'raft', message };
}

describe('RaftNode.receive', () => {
  it('drops an append response if the term changed while the entry was being persisted', async () => {
    const { leader, one, other } = await three();
    const held = Promise.withResolvers<void>();
    cluster.probe(one.node.id).beforeWrite = () => held.promise;
    const { lastIndex, lastTerm, term } = one.node.status();
    const entry = (entryTerm: number, index: number) =>
      ({ kind: 'normal', term: entryTerm, index, data: Buffer.from('never applied') }) as const;
    const append = (from: RunningMember, at: number, index: number): void =>
      one.node.receive(
        from.node.id,
        raft({
          type: 'appendRequest',
          from: from.node.id,
          to: one.node.id,
          term: at,
          prevIndex: lastIndex,
          prevTerm: lastTerm,
          entries: [entry(at, index)],
          commit: lastIndex,
        }),
      );
    cluster.isolate(one.node.id);
    const sent: Message[] = [];
    cluster.network = ({ from, message }) => {
      if (from === one.node.id && message.kind === 'raft') sent.push(message.message);
      return [];
    };
    cluster.heal();
    // The first batch occupies the save queue, so the second collects both the old leader's entry and the new one's.
    append(leader, term, lastIndex + 1);
    await cluster.clock.settle();
    append(leader, term, lastIndex + 1);
    append(other, term + 1, lastIndex + 1);
    await cluster.clock.settle();
    held.resolve();
    await cluster.clock.advance(5);
    const accepted = sent.filter((message) => message.type === 'appendResponse' && message.accepted);
    expect(accepted.map((message) => message.term)).toEqual([term + 1]);
    expect(one.node.status().lastTerm).toBe(term + 1);
    for (const id of cluster.ids) cluster.crash(id);
  });

  it('ignores InstallSnapshot if no snapshot data was received', async () => {
    const { leader, one } = await three();
    const { term, lastIndex, conf } = leader.node.status();
    const meta = { index: lastIndex + 50, term, conf };
    one.node.receive(
      leader.node.id,
      raft({ type: 'installSnapshot', from: leader.node.id, to: one.node.id, term, meta }),
    );
    await cluster.clock.advance(50);
    expect(one.node.isServing).toBe(true);
    expect(cluster.fatals).toEqual([]);
    await cluster.run(one.kv.put(put('k', 'v')));
  });

  it('ignores messages addressed to another member or sent under its own ID', async () => {
    const { leader, one, other } = await three();
    const { term } = one.node.status();
    const vote = (from: bigint, to: bigint): PeerMessage =>
      raft({
        type: 'voteRequest',
        from,
        to,
        term: term + 5,
        pre: false,
        transfer: true,
        lastIndex: 1000,
        lastTerm: term + 4,
      });
    one.node.receive(other.node.id, vote(other.node.id, leader.node.id));
    one.node.receive(one.node.id, vote(one.node.id, one.node.id));
    await cluster.clock.advance(50);
    expect(one.node.core.term).toBe(term);
  });

  it('applies acknowledged writes exactly once despite lost, duplicated and reordered messages', async () => {
    const { leader } = await three();
    let turn = 0;
    // A deterministic bad network: drops 1 in 7, duplicates 1 in 5, and reorders with delays of 1 to 40 ms.
    cluster.network = () => {
      turn += 1;
      const delay = 1 + ((turn * 17) % 40);
      if (turn % 7 === 0) return [];
      return turn % 5 === 0 ? [delay, delay + 13] : [delay];
    };
    const writes = cluster.running.flatMap(({ kv }, place) =>
      Array.from({ length: 40 }, (_, i) => ({ key: `${place}/${i}`, done: kv.put(put(`${place}/${i}`, 'v')) })),
    );
    const outcomes = await cluster.run(Promise.allSettled(writes.map(({ done }) => done)));
    cluster.network = () => [1];
    await cluster.quiet();
    for (const [place, { key }] of writes.entries()) {
      const { kvs } = await cluster.run(leader.kv.range(get(key, { serializable: true })));
      const version = kvs[0]?.version ?? 0;
      if (outcomes[place]?.status === 'fulfilled') expect(version).toBe(1);
      expect(version).toBeLessThanOrEqual(1);
    }
    expect(outcomes.filter(({ status }) => status === 'fulfilled').length).toBeGreaterThan(60);
  });
});
