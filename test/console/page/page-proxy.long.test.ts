/** The console behind nginx, which terminates TLS and has the directives of the manual. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../client/index.ts';
import { Authority } from '../../harness/certificates.ts';
import { nginx, requirePeer, useMembers } from '../../harness/etcd.ts';
import { freePort } from '../../harness/ports.ts';
import { startProcess } from '../../harness/process.ts';
import { button, enableLogins, launch, logIn, open } from '../browser.ts';

const MANUAL = join(import.meta.dirname, '../../../docs/operations/console.md');

/** Returns the proxy's origin. */
async function startNginx(endpoint: string): Promise<string> {
  const directives = (await readFile(MANUAL, 'utf8')).match(/proxy_set_header [^;]+;/g) ?? [];
  const authority = new Authority();
  const { certFile, keyFile } = authority.issue('proxy');
  const [port, file] = [await freePort(), join(authority.folder, 'nginx')];
  // As root, nginx looks up its default group `nobody`, which Debian lacks.
  const config = `
${process.getuid?.() === 0 ? 'user nobody nogroup;' : ''}
daemon off;
master_process off;
pid ${file}.pid;
events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${file}.tmp;`).join(' ')}
  server {
    listen 127.0.0.1:${port} ssl;
    ssl_certificate ${certFile};
    ssl_certificate_key ${keyFile};
    location /console/ { proxy_pass http://${endpoint}; ${directives.join(' ')} }
  }
}`;
  await writeFile(file, config);
  const proxy = await startProcess({ command: nginx, args: ['-e', 'stderr', '-c', file], logFile: `${file}.log` });
  onTestFinished(async () => {
    await proxy.stop();
  });
  // nginx writes its PID after it has bound the port.
  await expect.poll(() => readFile(`${file}.pid`, 'utf8').catch(() => proxy.logTail())).toBe(`${proxy.pid}\n`);
  return `https://127.0.0.1:${port}`;
}

describe.runIf(requirePeer('quorate', 'chromium', 'nginx'))('the console behind nginx with TLS', () => {
  const cluster = useMembers('quorate', 1);

  it('allows actions only after a login, sets a secure cookie, and reports a member that is down', async () => {
    const [endpoint = ''] = cluster().endpoints;
    const client = await connect(endpoint);
    await client.kv.put('greeting', 'hello');
    await client.close();
    const origin = await startNginx(endpoint);
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    page.setDefaultTimeout(60_000);

    await open(page, origin, 'key', { key: 'greeting' });
    await page.locator('pre', { hasText: 'hello' }).waitFor();
    expect(await button(page, 'Edit').count()).toBe(0);

    await enableLogins([endpoint]);
    await logIn(page, 'root');
    expect(await page.context().cookies()).toMatchObject([{ secure: true, httpOnly: true, sameSite: 'Strict' }]);
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill('goodbye');
    await button(page, 'Save').click();
    await page.locator('pre:not(.diff)', { hasText: 'goodbye' }).waitFor();
    await button(page, 'Log out root').click();
    await button(page, 'Log in').waitFor();
    expect(await page.context().cookies()).toEqual([]);

    await logIn(page, 'root');
    cluster().members[0]?.process.signal('SIGKILL');
    await button(page, 'Log out root').click();
    await page.getByText('you are still logged in: a proxy responded with HTTP status 502').waitFor();
  });
});
