import { describe, expect, it } from 'vitest';
import { missingCounters } from '../bundled.ts';

describe('the watch workload of the simulator', { timeout: 180_000 }, () => {
  it('covers resumed, canceled, rejected and compacted watches without a false violation', {
    tags: 'expensive',
  }, async () => {
    const names = ['watch events', 'watches', 'watches resumed', 'watches canceled', 'watches refused'];
    const others = ['watch progress answers', 'watch streams', 'watch streams over the wire', 'watches compacted'];
    expect(await missingCounters([...names, ...others], {})).toEqual([]);
  });
});
