import { expect, it } from 'vitest';
import { EngineError } from '../../../../server/storage/engine/engine.ts';
import { WritePipeline } from '../../../../server/storage/engine/write-pipeline.ts';

function staged(): { readonly writes: WritePipeline; readonly begun: PromiseWithResolvers<void>[] } {
  const begun: PromiseWithResolvers<void>[] = [];
  const write = (): Promise<void> => {
    const done = Promise.withResolvers<void>();
    begun.push(done);
    return done.promise;
  };
  return { writes: new WritePipeline({ write }, 2), begun };
}

it('the pipeline for bulk disk writes blocks at its concurrency limit until the oldest write completes', async () => {
  const { writes, begun } = staged();
  await writes.write([]);
  await writes.write([]);
  let isFree = false;
  const third = writes.write([]).then(() => {
    isFree = true;
  });
  begun[1]?.resolve();
  await new Promise((done) => void setImmediate(done));
  expect([begun.length, isFree]).toEqual([3, false]);
  begun[0]?.resolve();
  await third;
  begun[2]?.resolve();
  await writes.end();
});

it('the pipeline for bulk disk writes rejects all further calls once it has reported a failed write', async () => {
  const { writes, begun } = staged();
  await writes.write([]);
  const failure = new EngineError('IO', 'no disk');
  begun[0]?.reject(failure);
  await writes.write([]);
  await expect(writes.write([])).rejects.toBe(failure);
  await expect(writes.write([])).rejects.toBe(failure);
  await expect(writes.end()).rejects.toBe(failure);
});
