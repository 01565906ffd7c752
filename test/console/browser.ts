/** Drives the web console in Chromium. */
import { execFileSync } from 'node:child_process';
import { type Browser, chromium, type Page } from 'playwright-core';
import { createAdmin } from '../../client/index.ts';
import type { Demo } from './demo.ts';

export const LISTS = [
  'overview',
  'members',
  'locks',
  'keys',
  'schedules',
  'services',
  'partitions',
  'work-sets',
  'queues',
  'feeds',
  'leases',
  'clients',
  'events',
];

export type Address = readonly [screen: string, params?: Readonly<Record<string, string>>];

/** Returns the address of every screen, with the details of a demo. */
export function allScreens({ details }: Demo): readonly Address[] {
  return [
    ...LISTS.map((screen): Address => [screen]),
    ...Object.entries(details),
    ['key', { ...details.key, tab: 'history' }],
  ];
}

export function launch(): Promise<Browser> {
  const executablePath = execFileSync('sh', ['-c', 'command -v chromium'], { encoding: 'utf8' }).trim();
  return chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] });
}

/** Opens a screen, and waits until its response is shown. The first call loads the page. `endpoint` may have a scheme. */
export async function open(page: Page, endpoint: string, ...[screen, params = {}]: Address): Promise<void> {
  const isWanted = (url: string, body: string | null) =>
    url.endsWith(`/view/${screen}`) && body === JSON.stringify(params);
  const response = page.waitForResponse((one) => isWanted(one.url(), one.request().postData()));
  const origin = endpoint.includes('://') ? endpoint : `http://${endpoint}`;
  const url = `${origin}/console/#/${screen}?${new URLSearchParams(params).toString()}`;
  await (page.url() === url ? page.reload() : page.goto(url));
  await response;
  await page.locator('.screen[aria-busy=false], .login').waitFor();
}

export const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

/** Enables authentication for `root`, and for `reader`, who may read `config/`. Both have the password `secret`. */
export async function enableLogins(endpoints: readonly string[]): Promise<void> {
  const admin = createAdmin(endpoints);
  for (const name of ['root', 'reader']) {
    await admin.users.add(name, 'secret');
    await admin.roles.add(name);
    await admin.users.grantRole(name, name);
  }
  await admin.roles.grantPermission('reader', 'read', { prefix: 'config/' });
  await admin.auth.enable();
  admin.close();
}

export async function logIn(page: Page, user: string): Promise<void> {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill('secret');
  await button(page, 'Log in').click();
  await button(page, `Log out ${user}`).waitFor();
}
