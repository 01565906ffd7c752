/** The renewal of generated certificates. The tests set the member's clock, and clients verify at the real time. */
import { once } from 'node:events';
import {
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import forge from 'node-forge';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createConfig } from '../../../server/config/config.ts';
import { type Clock, systemClock } from '../../../server/lib/clock.ts';
import { silentLogger } from '../../../server/lib/logger.ts';
import type { Certificates } from '../../../server/tls/certificates.ts';
import type { Port } from '../../../server/tls/own-certificate.ts';
import { openCertificates, type PortCertificates } from '../../../server/wiring/certificates.ts';
import { Authority } from '../../harness/certificates.ts';

const DAY_MS = 86_400_000;

/** The certificates of a member that has auto-TLS on one port. Days count from the real time. */
class Member {
  readonly logged: string[] = [];
  readonly #dataDir = mkdtempSync(join(tmpdir(), 'quorate-auto-tls-'));
  readonly #createdAt = Date.now();
  #days = 0;
  #poll: (() => void) | undefined;
  #onPolled: (() => void) | undefined;
  ports: PortCertificates | undefined;
  readonly port: Port;

  constructor(port: Port = 'client') {
    this.port = port;
    onTestFinished(() => rmSync(this.#dataDir, { recursive: true }));
  }

  get certificates(): Certificates {
    return this.ports?.[this.port] ?? expect.unreachable();
  }

  get file(): string {
    return readFileSync(this.certificates.settings.certFile, 'utf8');
  }

  get endDay(): number {
    return Math.round(((this.certificates.endsAt ?? 0) - this.#createdAt) / DAY_MS);
  }

  async start(days: number, validYears = 1): Promise<this> {
    this.#days = days;
    const clock: Clock = {
      ...systemClock,
      now: () => this.#days * DAY_MS,
      wallTime: () => this.#createdAt + this.#days * DAY_MS,
      setTimer: (callback) => {
        this.#poll = callback;
        this.#onPolled?.();
        return { cancel: () => undefined };
      },
    };
    const config = createConfig({
      'data-dir': this.#dataDir,
      'self-signed-cert-validity': validYears,
      [this.port === 'client' ? 'auto-tls' : 'peer-auto-tls']: true,
      [`listen-${this.port}-urls`]: 'https://127.0.0.1:1,https://[::1]:1',
      'advertise-client-urls': 'https://m1.test:1',
    });
    const log = (text: string): void => void this.logged.push(text);
    this.ports = await openCertificates(config, { ...silentLogger, warn: log, error: log }, clock);
    return this;
  }

  /** Sets the clock, and runs more polls than a reload needs. */
  async run(days: number): Promise<void> {
    this.#days = days;
    for (let polls = 0; polls < 4; polls += 1) {
      await new Promise<void>((resolve) => {
        this.#onPolled = resolve;
        this.#poll?.();
      });
    }
  }

  async isTrustedBy(ca: string): Promise<boolean> {
    const server = createServer(this.certificates.current.options).listen(0, '127.0.0.1');
    await once(server, 'listening');
    const socket = connect({ host: '127.0.0.1', port: (server.address() as AddressInfo).port, ca });
    const isTrusted = await once(socket, 'secureConnect').then(Boolean, () => false);
    socket.destroy();
    server.close();
    return isTrusted;
  }

  /** Rewrites the certificate as releases up to 0.6.0 generated it: valid from its creation, with a fixed subject. */
  async downgrade(): Promise<void> {
    const { certFile, keyFile } = this.certificates.settings;
    const certificate = forge.pki.certificateFromPem(this.file);
    certificate.validity.notBefore = new Date(this.#createdAt + this.#days * DAY_MS);
    certificate.setSubject([{ name: 'organizationName', value: 'quorate' }]);
    certificate.setIssuer(certificate.subject.attributes);
    certificate.sign(forge.pki.privateKeyFromPem(readFileSync(keyFile, 'utf8')), forge.md.sha256.create());
    writeFileSync(certFile, forge.pki.certificateToPem(certificate));
    await this.start(this.#days);
  }
}

it('a generated certificate covers all hosts, survives a restart, and is replaced if expired or corrupt', async () => {
  const member = await new Member().start(0);
  const { certificate } = member.certificates.current;
  for (const host of ['localhost', 'm1.test', '127.0.0.1', '::1'])
    expect(certificate?.checkHost(host) ?? certificate?.checkIP(host)).toBe(host);
  expect(certificate?.verify(certificate.publicKey)).toBe(true);
  expect((await member.start(300)).endDay).toBe(365);
  expect((await member.start(366, 2)).endDay).toBe(366 + 730);
  writeFileSync(member.certificates.settings.keyFile, 'damaged');
  expect((await member.start(400)).endDay).toBe(400 + 365);
});

describe.each(['start', 'run'] as const)('renewal of a generated certificate (%s)', (step) => {
  it('replaces a peer certificate before any warning, year after year', async () => {
    const member = await new Member('peer').start(0);
    for (const day of [310, 620, 930, 1_240]) {
      await member[step](day);
      expect(member.endDay).toBe(day + 365);
    }
    expect([member.logged, member.certificates.current.generations.length]).toEqual([[], 3]);
  });

  it('keeps an old copy of the file valid until its last minutes, and a new copy across the change', async () => {
    const member = await new Member().start(0);
    await member.downgrade();
    const { certFile } = member.certificates.settings;
    chmodSync(certFile, 0o644);
    const oldCopy = member.file;
    await member[step](310);
    const newCopy = member.file;
    expect([member.endDay, member.logged]).toEqual([675, [expect.stringContaining('replace any copies')]]);
    await member[step](364.99);
    expect([await member.isTrustedBy(oldCopy), await member.isTrustedBy(newCopy)]).toEqual([true, true]);
    expect(member.ports?.advisories()).toMatchObject([{ code: 'certificate-changes' }]);
    await member[step](364.999);
    expect([await member.isTrustedBy(oldCopy), await member.isTrustedBy(newCopy)]).toEqual([false, true]);
    expect([member.ports?.advisories(), statSync(certFile).mode & 0o777]).toEqual([[], 0o644]);
  });

  it.each([-20_000, -30, 3_650])('presents the original again after the clock was off by %i days', async (days) => {
    const member = await new Member().start(0);
    await member.downgrade();
    const copy = member.file;
    await member[step](days);
    expect(await member.isTrustedBy(days === -20_000 ? copy : member.file)).toBe(true);
    await member[step](1);
    expect([await member.isTrustedBy(copy), member.ports?.advisories()]).toEqual([true, []]);
  });

  it.each([-20_000, 3_650])('replaces a certificate from a clock that was off by %i days', async (days) => {
    const member = await new Member().start(days);
    await member.downgrade();
    await member[step](0);
    expect(await member.isTrustedBy(member.file)).toBe(true);
  });

  it('keeps the certificate if the file cannot be written, and retries', async () => {
    const member = await new Member().start(0);
    const obstacle = `${member.certificates.settings.certFile}.part`;
    mkdirSync(obstacle);
    await member[step](310);
    expect([member.endDay, member.logged]).toEqual([365, ['cannot renew the self-signed certificate']]);
    rmSync(obstacle, { recursive: true });
    await member.run(311);
    expect(member.endDay).toBe(676);
  });

  it('writes through a symbolic link', async () => {
    const member = await new Member().start(0);
    const { certFile } = member.certificates.settings;
    renameSync(certFile, `${certFile}.shared`);
    symlinkSync(`${certFile}.shared`, certFile);
    await member[step](310);
    expect([member.endDay, readFileSync(`${certFile}.shared`, 'utf8')]).toEqual([675, member.file]);
  });

  it.each(['client', 'peer'] as const)('keeps a %s certificate from a CA until it expires', async (port) => {
    const member = await new Member(port).start(0);
    const { cert, key } = new Authority().issue('other');
    writeFileSync(member.certificates.settings.certFile, cert);
    writeFileSync(member.certificates.settings.keyFile, key);
    for (const day of [-30, 364]) await member[step](day);
    expect(member.file).toBe(cert);
    await member[step](366);
    expect([member.endDay, await member.isTrustedBy(member.file)]).toEqual([731, true]);
  });
});
