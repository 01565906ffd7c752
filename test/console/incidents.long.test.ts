/** Reaches the cause of each incident within two clicks from the Overview, and with one `quoratectl` command. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { requirePeer } from '../harness/etcd.ts';
import { launch, open } from './browser.ts';
import { stageShift } from './incidents.ts';
import { startTimedMember } from './timed-member.ts';

const INCIDENTS = [
  { clicks: ['invoices'], command: 'cron history invoices', cause: /failed[^]*the mail server refused/ },
  { clicks: ['sync'], command: 'cron history sync', cause: /running[^]*worker-1|worker-1[^]*running/ },
  { clicks: ['mail'], command: 'queues show mail', cause: /70[^]*mailbox is full|mailbox is full\s+70/ },
  { clicks: ['thumbnails'], command: 'queues show thumbnails', cause: /120[^]*no consumer/i },
  { clicks: ['search'], command: 'feeds list', cause: /stalled[^]*worker-1|worker-1[^]*stalled/ },
  { clicks: ['orders'], command: 'partitions show orders', cause: /unowned|no owner|orphan/i },
  { clicks: ['mutex/stock'], command: 'doctor', cause: /(api|worker)-1 waits for mutex (stock|price), whose holder/ },
  { clicks: ['mutex/db-migration'], command: 'events --since 1h', cause: /deploy-7[^]*expired|expired[^]*deploy-7/ },
  { clicks: [/by prefix/], command: 'du', cause: /reports\/[^]*sessions\// },
];

describe.runIf(requirePeer('quorate', 'chromium'))('the incidents of an on-call shift', () => {
  it('lead from the Overview to their causes, and quoratectl gives the same answers', async () => {
    const member = await startTimedMember();
    await stageShift(member);
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const main = page.locator('main');
    for (const { clicks, command, cause } of INCIDENTS) {
      await open(page, new URL(member.url).host, 'overview');
      for (const name of clicks) await main.getByRole('link', { name, exact: true }).click();
      await main.locator('.verdict').waitFor({ state: 'detached' });
      await main.locator('.screen[aria-busy=false]').waitFor();
      expect.soft(await main.innerText(), command).toMatch(cause);
      expect.soft((await member.ctl(...command.split(' '))).output, command).toMatch(cause);
    }

    await open(page, new URL(member.url).host, 'overview');
    expect(await main.locator('summary').first().innerText()).toMatch(/deadlock/);
    await main.locator('summary').first().click();
    expect(await main.innerText()).toContain('What to do');
    expect(await main.innerText()).not.toMatch(/`|\\n/);
  });
});
