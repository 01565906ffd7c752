/** Scripts use `elections show` and `elections ls -o raw` to check that an election is in use. */
import { describe, expect, it } from 'vitest';
import { aborted } from '../../client/fixture.ts';
import { failWith } from '../../console/incidents.ts';
import { inBackground, startTimedMember } from '../../console/timed-member.ts';

/** Fails three terms of the election `indexer`, and leaves it without a candidate. */
async function startFailed() {
  const member = await startTimedMember();
  const app = await member.client('app', '');
  for (let term = 0; term < 3; term += 1)
    await expect(app.election('indexer').lead(failWith('disk full'))).rejects.toThrow('disk full');
  await member.clock.advance(4_000);
  return { ...member, app };
}

describe('a failing election', () => {
  it.each(['table', 'json', 'jsonl', 'raw'])(
    'without a candidate makes elections show -o %s fail like an unused one',
    async (format) => {
      const { ctl } = await startFailed();
      const unused = await ctl('elections', 'show', 'unused', '-o', format);
      expect(await ctl('elections', 'show', 'indexer', '-o', format)).toMatchObject({
        code: 3,
        errors: unused.errors.replace('unused', 'indexer'),
        output: format === 'raw' ? '' : expect.stringContaining('disk full'),
      });
    },
  );

  it('is in elections ls -o raw only while it has a leader', async () => {
    const { app, clock, ctl, json } = await startFailed();
    const failing = [{ name: 'indexer', failing: { terms: 3, client: 'app' } }];
    expect(await ctl('elections', 'ls', '-o', 'raw')).toMatchObject({ code: 0, output: '' });
    expect(await json('elections', 'ls')).toMatchObject(failing);

    inBackground(app.election('indexer').lead(({ signal }) => aborted(signal)));
    await clock.advance(100);
    expect(await ctl('elections', 'ls', '-o', 'raw')).toMatchObject({ code: 0, output: 'indexer\n' });
    expect(await json('elections', 'ls')).toMatchObject(failing);
    const output = expect.stringContaining('disk full');
    expect(await ctl('elections', 'show', 'indexer')).toMatchObject({ code: 0, output });
  });

  it("does not hide an election of etcd's API with the same name", async () => {
    const { app, json } = await startFailed();
    const lease = await app.lease.grant({ ttl: 60_000 });
    await app.kv.put(`indexer/${lease.id.replace(/^0+/, '')}`, 'ann', { lease });
    expect(await json('elections', 'show', 'indexer')).toMatchObject({ kind: 'etcd election' });
  });
});
