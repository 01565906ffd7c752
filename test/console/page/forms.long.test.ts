/** Finds the console's screens by following its links, and submits every form on them. */
import type { Page } from 'playwright-core';
import { describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import type { Action, Screen, ViewReply } from '../../../console/protocol.ts';
import { requirePeer, useMembers } from '../../harness/etcd.ts';
import { type Address, allScreens, button, launch, open } from '../browser.ts';
import { startDemo } from '../demo.ts';

/** Valid as a name and as a lease ID, but not as a number. */
const INPUT = 'abc';

function addressOf(href: string): Address {
  const [screen = '', query] = href.slice('#/'.length).split('?');
  return [screen, Object.fromEntries(new URLSearchParams(query))];
}

/** Addresses of the same kind differ only in the object that they show. */
function kindOf([screen, params = {}]: Address): string {
  return JSON.stringify([screen, Object.keys(params).toSorted(), params['view'], params['tab']]);
}

function actionsIn(part: unknown): readonly Action[] {
  if (typeof part !== 'object' || part === null) return [];
  return 'question' in part ? [part as Action] : Object.values(part).flatMap(actionsIn);
}

/** Returns the member's response to the first request for `path` that is sent after `step` has begun. */
async function responseTo(page: Page, path: string, step: () => Promise<unknown>, body = '') {
  const [request] = await Promise.all([
    page.waitForRequest((one) => one.url().endsWith(`/api/${path}`) && one.postData()?.includes(body) === true),
    step(),
  ]);
  const response = await request.response();
  return { status: response?.status(), reply: (await response?.json()) as ViewReply };
}

describe.runIf(requirePeer('quorate', 'chromium'))("the console's forms", () => {
  const cluster = useMembers('quorate', 1);

  it('accepts every search and every action of every screen', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const demo = await startDemo([endpoint]);
    onTestFinished(async () => {
      await demo.close();
    });
    const reports = demo.first.queue('mail', { value: z.string() });
    await reports.schedule('digest', { every: 3_600_000 }, 'daily');
    await reports.add('hello', { group: 'acme' });
    await reports.add('again', { group: 'acme' });
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    const visit = (address: Address) => open(page, endpoint, ...address);

    const found: { readonly address: Address; readonly reply: ViewReply; readonly screen: Screen }[] = [];
    // The loop also reaches the entries that it adds.
    const addresses = new Map<string, Address>([[kindOf(['overview']), ['overview']]]);
    for (const address of addresses.values()) {
      const [name, params = {}] = address;
      const { reply } = await responseTo(page, `view/${name}`, () => visit(address), JSON.stringify(params));
      if (reply.screen === undefined) throw new Error(`${page.url()}: ${reply.error}`);
      found.push({ address, reply, screen: reply.screen });
      const hrefs = await page.evaluate<string[]>('[...document.links].map(({ hash }) => hash)');
      for (const linked of hrefs.map(addressOf)) addresses.getOrInsert(kindOf(linked), linked);
    }
    const names = found.map(({ address }) => address[0]);
    expect(names).toEqual(expect.arrayContaining(allScreens(demo).map(([name]) => name)));

    const submitted = new Set<string>();
    for (const { address, screen } of found) {
      for (const { name, label, options } of screen.filters ?? []) {
        // The first option is the default, which the link to the screen has already shown.
        for (const value of options?.slice(1).map(([option]) => option) ?? [INPUT]) {
          if (address[1]?.[name] === value) continue;
          await visit(address);
          const field = page.locator(`search [name="${name}"]`);
          const submit = () =>
            options ? field.selectOption(value) : field.fill(value).then(() => field.press('Enter'));
          const { status, reply } = await responseTo(page, `view/${address[0]}`, submit, `"${name}":"${value}"`);
          const where = `${label} on ${JSON.stringify(address)}: ${reply.error}`;
          expect.soft(status, where).toBeOneOf([200, 404]);
          // The search has stayed on its screen.
          if (status === 200) expect.soft(reply.screen?.filters, where).toEqual(screen.filters);
          submitted.add(label);
        }
      }
    }

    // An action can delete the subject of a later one, so the page gets each screen as it was found.
    for (const { address, reply, screen } of found) {
      for (const { name, label, typed, content } of actionsIn(screen)) {
        if (submitted.has(name)) continue;
        await page.route(`**/api/view/${address[0]}`, (route) => route.fulfill({ json: reply }));
        await page.goto('about:blank');
        await visit(address);
        const namesakes = [...actionsIn(screen.actions), ...actionsIn(screen.blocks)].filter(
          (one) => one.label === label,
        );
        await button(page, label)
          .nth(namesakes.findIndex((one) => one.name === name))
          .click();
        const dialog = page.getByRole('dialog');
        if ((typed ?? content) !== undefined) await dialog.getByRole('textbox').fill(typed ?? `${content} `);
        const result = await responseTo(page, `action/${name}`, () => dialog.locator('[type=submit]').click());
        expect.soft(result.status, `${name}: ${result.reply.error}`).toBeOneOf([200, 404, 409]);
        await page.unrouteAll({ behavior: 'wait' });
        submitted.add(name);
      }
    }
    expect([...submitted]).toEqual(expect.arrayContaining(['Start at ID', 'State', 'edit-key', 'cancel-group']));
  }, 600_000);
});
