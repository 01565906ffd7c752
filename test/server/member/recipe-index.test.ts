import { describe, expect, it } from 'vitest';
import { INDEXED_OBJECTS_MAX, INDEXED_PREFIX_BYTES_MAX, RecipeIndex } from '../../../server/member/recipe-index.ts';
import type { Command } from '../../../server/state/model/command.ts';
import type { Event } from '../../../server/state/model/result.ts';
import { prefixKeyRange } from '../../../server/state/model/key-range.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';

class FakeNode {
  machine = StateMachine.create({ members: [] });
  applied: (events: readonly Event[]) => void = () => undefined;
  reloaded: () => void = () => undefined;
  slices = 0;
  readonly index = new RecipeIndex(this, {
    defer: (work: () => void) => {
      this.slices += 1;
      setImmediate(work);
    },
  });

  onEvents(applied: (events: readonly Event[]) => void, reloaded = () => {}): void {
    Object.assign(this, { applied, reloaded });
  }

  put(...keys: readonly string[]): void {
    for (const key of keys)
      this.#apply({ kind: 'put', key, value: '', lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false });
  }

  delete(prefix: string): void {
    this.#apply({ kind: 'deleteRange', ...prefixKeyRange(prefix), prevKv: false });
  }

  prefixes(directory: string): readonly string[] {
    return this.index.list(directory).objects.map(({ prefix }) => prefix);
  }

  #apply(command: Command): void {
    this.applied(this.machine.apply(command).events);
  }
}

const numbered = (count: number, key: (index: number) => string): string[] =>
  Array.from({ length: count }, (_, index) => key(index));

describe('RecipeIndex', () => {
  it('follows created and deleted objects in every namespace, and ignores other keys', async () => {
    const node = new FakeNode();
    await node.index.ready();
    node.put('shop/queue/mail/ready/1', 'queue/a/depth', 'queue/b/other', 'news-feed/x/cursor', 'cron/c/spec');
    expect(node.index.list('queue/')).toEqual({
      objects: [
        { namespace: '', name: 'a', prefix: 'queue/a/' },
        { namespace: 'shop/', name: 'mail', prefix: 'shop/queue/mail/' },
      ],
      isComplete: true,
    });
    expect(node.index.list('feed/').objects).toMatchObject([{ namespace: 'news-', name: 'x' }]);
    node.delete('queue/a/');
    expect(node.prefixes('queue/')).toEqual(['shop/queue/mail/']);
  });

  it('scans the state of a snapshot in slices, and includes the keys created meanwhile', async () => {
    const [node, leader] = [new FakeNode(), new FakeNode()];
    await node.index.ready();
    node.put('cron/old/spec');
    leader.put(...numbered(5_000, (index) => `m/${index}`), 'z/cron/new/spec');
    node.machine = leader.machine;
    node.reloaded();
    node.put('a/cron/early/spec');
    expect(node.index.list('cron/').isComplete).toBe(false);
    await node.index.ready();
    expect(node.prefixes('cron/')).toEqual(['a/cron/early/', 'z/cron/new/']);
    expect(node.slices).toBe(2);
  });

  it('reports the objects beyond its limits as missing, and finds them when it has room again', async () => {
    const node = new FakeNode();
    await node.index.ready();
    node.put(`${'n'.repeat(INDEXED_PREFIX_BYTES_MAX)}/feed/f/cursor`);
    expect(node.index.list('feed/')).toEqual({ objects: [], isComplete: false });
    node.delete('n');
    expect(node.index.list('feed/').isComplete).toBe(true);
    node.put(...numbered(INDEXED_OBJECTS_MAX, (index) => `a/queue/${index}/depth`), 'b/queue/late/depth');
    expect(node.index.list('queue/')).toMatchObject({ objects: { length: INDEXED_OBJECTS_MAX }, isComplete: false });
    node.delete('a/');
    expect(node.index.list('queue/')).toMatchObject({ objects: [{ name: 'late' }], isComplete: true });
  });
});
