import { describe, expect, it } from 'vitest';
import { revision } from '../../../../client/core/ids.js';
import { RangeMirror } from '../../../../client/recipes/runtime/range-mirror.js';

describe('RangeMirror.isCurrent', () => {
  it('is false until the watch reaches the expected write', () => {
    const copy = new RangeMirror();
    copy.expectWrite(9);
    copy.apply({ kind: 'synced', revision: revision(8) });
    expect(copy.isCurrent).toBe(false);
    copy.apply({ kind: 'events', events: [], revision: revision(9) });
    expect(copy.isCurrent).toBe(true);
  });

  it('does not wait for a write that a restore has removed', () => {
    const copy = new RangeMirror();
    copy.expectWrite(9);
    copy.apply({ kind: 'resync', revision: revision(3) });
    expect(copy.isCurrent).toBe(false);
    copy.apply({ kind: 'synced', revision: revision(3) });
    expect(copy.isCurrent).toBe(true);
  });
});
