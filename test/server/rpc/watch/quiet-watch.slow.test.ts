/** Watches on keys that rarely change. The Kubernetes API server keeps one for each kind of object. */
import { WatchCreateRequest, WatchRequest, WatchResponse } from '../../../../proto/gen/etcd/watch.ts';
import { expect, it } from 'vitest';
import { connect, type Revision } from '../../../../client/index.ts';
import { startServer, TestClock } from '../../../../server/index.ts';

const STEP_MS = 10_000;
/** Every five minutes the API server compacts what was there five minutes ago. */
const COMPACTION_MS = 300_000;

it("progress notifications keep an idle watch resumable despite Kubernetes' compaction every five minutes", async () => {
  const clock = new TestClock();
  const server = await startServer({ dataDir: ':memory:' }, { clock });
  const client = await connect(server, { clock });
  let lastRevision = 0;
  const onMessage = (bytes: Uint8Array): void => {
    lastRevision = Number(WatchResponse.decode(bytes).header?.revision);
  };
  const watch = server.inProcess.stream('/etcdserverpb.Watch/Watch', {}, { onMessage, onEnd: () => undefined });
  const value = WatchCreateRequest.fromPartial({ key: Buffer.from('quiet'), progressNotify: true });
  watch.send(WatchRequest.encode({ requestUnion: { $case: 'createRequest', value } }).finish());

  let before: Revision | undefined;
  for (let ms = STEP_MS; ms <= 4 * COMPACTION_MS; ms += STEP_MS) {
    // The watched key changes rarely, each time at a different point between two compactions.
    const { revision } = await client.kv.put(ms % 290_000 === 0 ? 'quiet' : 'busy', '');
    await clock.advance(STEP_MS);
    if (ms % COMPACTION_MS !== 0) continue;
    if (before !== undefined) await client.kv.compact(before);
    expect(lastRevision + 1).toBeGreaterThanOrEqual(Number(before ?? 0));
    before = revision;
  }
  watch.cancel();
  await client.close();
  await server.stop();
});
