/**
 * npm run console:shots -- [FOLDER]
 *
 * Starts a demo cluster, and writes a screenshot of every screen of the web console into FOLDER (default:
 * .explore/console), in the light and the dark theme and at the width of a phone.
 */
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Cluster } from '../harness/cluster.ts';
import { type Address, allScreens, launch, open } from './browser.ts';
import { stageTrouble, startDemo } from './demo.ts';

const [folder = '.explore/console'] = process.argv.slice(2);
const VARIANTS = [
  { name: 'light', colorScheme: 'light', viewport: { width: 1200, height: 720 } },
  { name: 'dark', colorScheme: 'dark', viewport: { width: 1200, height: 720 } },
  { name: 'phone', colorScheme: 'light', viewport: { width: 375, height: 740 } },
] as const;
/** The members collect the data of the charts under load for this long. */
const CHARTS_MS = 32_000;

const [cluster, browser] = await Promise.all([
  Cluster.start({ program: 'quorate', extraArgs: ['--initial-cluster-token=shop-production'] }),
  launch(),
]);
try {
  const endpoints = cluster.members.map(({ spec }) => spec.endpoint);
  const page = await browser.newPage();
  const shoot = async (name: string, address?: Address): Promise<void> => {
    if (address !== undefined) await open(page, endpoints[0] ?? '', ...address);
    for (const { name: variant, colorScheme, viewport } of VARIANTS) {
      await page.emulateMedia({ colorScheme });
      await page.setViewportSize(viewport);
      // The charts are drawn again with the next refresh.
      if (name.startsWith('overview')) await page.waitForResponse(/view/).then(() => delay(200));
      await page.screenshot({ path: join(folder, `${name}-${variant}.png`), fullPage: true });
    }
  };
  await shoot('locks-empty', ['locks']);
  const demo = await startDemo(endpoints);
  for (const address of allScreens(demo).slice(1)) await shoot(address[1]?.['tab'] ?? address[0], address);
  await page.getByRole('button', { name: 'Edit' }).click();
  await page.getByLabel('New value').fill((await page.getByLabel('New value').inputValue()).replace('20', '50'));
  await shoot('key-edit');
  await page.getByRole('button', { name: 'Cancel' }).click();
  await shoot('keys-size', ['keys', { view: 'size' }]);

  await open(page, endpoints[0] ?? '', 'overview');
  await stageTrouble(demo, endpoints);
  let isLoaded = true;
  const load = [demo.first, demo.second, demo.worker].map(async (client, place) => {
    while (isLoaded) {
      await client.mutex('stock').run(() => client.counter('sold').add(), { ttl: 120_000 });
      await delay(20 * place * (1 + Math.sin(Date.now() / 4_000)));
    }
  });
  await delay(CHARTS_MS);
  await shoot('overview');
  isLoaded = false;
  await Promise.all(load);

  for (const [state, member] of [
    ['dead-member', 2],
    ['no-quorum', 1],
  ] as const) {
    cluster.members[member]?.kill();
    await delay(5_000);
    for (const screen of ['members', 'overview']) await shoot(`${screen}-${state}`, [screen]);
  }
  await demo.close();
  console.log(`wrote the screenshots into ${folder}`);
} finally {
  await browser.close();
  await cluster.end();
}
