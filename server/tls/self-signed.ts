/** Generates the self-signed certificates of `--auto-tls` and `--peer-auto-tls`, which give encryption without a CA. */
import { createPublicKey, generateKeyPair, randomBytes, sign } from 'node:crypto';
import { mkdir, readFile, realpath, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { replaceFile } from '../../common/platform/replace-file.ts';
import type { Clock } from '../lib/clock.ts';
import type { Logger } from '../lib/logger.ts';
import { messageOf } from '../lib/quorate-error.ts';
import { type Credentials, expiryOf, readCredentials } from './credentials.ts';
import { canReuseKey, planRenewal, type RenewalPlan } from './renewal.ts';
import type { TlsSettings } from './tls-settings.ts';

export interface SelfSignedDeps {
  readonly settings: TlsSettings;
  /** The DNS names and IP addresses to put in the certificate. */
  readonly hosts: readonly string[];
  readonly validYears: number;
  /** Whether other processes may verify the certificate with a copy of its file. */
  readonly isVerified: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

const DAY_MS = 86_400_000;
const YEAR_MS = 365 * DAY_MS;
const RETRY_MS = 60_000;
const DNS_NAME = 2;
const IP_ADDRESS = 7;

/** Writes the generated certificate and key of one port. `Certificates` loads them like any other files. */
export class SelfSignedFiles {
  readonly #deps: SelfSignedDeps;
  #retryAt = -Infinity;

  constructor(deps: SelfSignedDeps) {
    this.#deps = deps;
  }

  /** Creates or renews the files at startup. Rejects only if there are no usable files and none can be written. */
  async ensure(): Promise<void> {
    const stored = this.#read();
    await (stored === undefined ? this.#write(['new'], undefined) : this.renew(stored));
  }

  /** Renews the files if `loaded` is due. A failure, as on a full disk, is logged, and a later call retries. */
  async renew(loaded: Credentials): Promise<void> {
    const { settings, isVerified, clock, logger } = this.#deps;
    if (clock.now() < this.#retryAt || planRenewal(loaded, isVerified, clock.wallTime()) === undefined) return;
    try {
      // The files can be newer than the loaded certificate.
      const stored = this.#read();
      const plan = stored === undefined ? (['new'] as const) : planRenewal(stored, isVerified, clock.wallTime());
      if (plan !== undefined) await this.#write(plan, stored);
    } catch (error) {
      this.#retryAt = clock.now() + RETRY_MS;
      logger.error('cannot renew the self-signed certificate', {
        certFile: settings.certFile,
        reason: messageOf(error),
      });
    }
  }

  /** Returns undefined for a missing or corrupt pair. An I/O error or a bad CA file is no reason to replace the key. */
  #read(): Credentials | undefined {
    try {
      return readCredentials({ ...this.#deps.settings, trustedCaFile: '' });
    } catch (error) {
      const { syscall, code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
      if (syscall !== undefined && code !== 'ENOENT') throw error;
      return undefined;
    }
  }

  async #write(plan: RenewalPlan, stored: Credentials | undefined): Promise<void> {
    const { settings, hosts, validYears, clock, logger } = this.#deps;
    const { certFile, keyFile } = settings;
    if (!plan.includes('new')) return replacePem(certFile, plan.map(String).join(''));
    // With the same key, a renewal replaces one file, and so is atomic.
    const keepsKey = stored?.generations.every(canReuseKey) === true;
    const key = keepsKey ? await readFile(keyFile, 'utf8') : await generateKey();
    // A certificate outlasts its predecessors even if the clock is behind.
    const latest = stored?.generations.at(-1);
    const minimumEnd = latest === undefined ? 0 : expiryOf(latest) + DAY_MS;
    const created = await selfSigned(key, hosts, Math.max(clock.wallTime() + validYears * YEAR_MS, minimumEnd));
    if (!keepsKey) {
      await mkdir(dirname(certFile), { recursive: true, mode: 0o700 });
      await replacePem(keyFile, key);
    }
    await replacePem(
      certFile,
      keepsKey ? plan.map((one) => (one === 'new' ? created : one.toString())).join('') : created,
    );
    logger.info('generated a self-signed certificate', { certFile, hosts });
  }
}

/** Replaces a file atomically. It keeps a symbolic link, the mode and the group, which may give clients access. */
async function replacePem(name: string, content: string): Promise<void> {
  const path = await realpath(name).catch(() => name);
  await replaceFile(path, content, { access: await stat(path).catch(() => undefined) });
}

async function generateKey(): Promise<string> {
  const { privateKey } = await promisify(generateKeyPair)('rsa', { modulusLength: 2048 });
  return privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
}

async function selfSigned(privateKey: string, hosts: readonly string[], endsAt: number): Promise<string> {
  const publicKey = createPublicKey(privateKey).export({ type: 'spki', format: 'pem' }).toString();
  // Loaded lazily: node-forge is slow to load, and most members generate no certificate.
  const { default: forge } = await import('node-forge');
  const certificate = forge.pki.createCertificate();
  certificate.publicKey = forge.pki.publicKeyFromPem(publicKey);
  // The leading 01 keeps the DER integer positive.
  certificate.serialNumber = `01${randomBytes(15).toString('hex')}`;
  // A start date from a clock that is ahead would make the certificate invalid for all other machines.
  certificate.validity.notBefore = new Date(0);
  certificate.validity.notAfter = new Date(endsAt);
  // OpenSSL finds a trusted certificate by its subject, so the subjects in one file must differ.
  const name = [
    { name: 'organizationName', value: 'quorate' },
    { name: 'serialNumber', value: certificate.serialNumber },
  ];
  certificate.setSubject(name);
  certificate.setIssuer(name);
  certificate.setExtensions([
    { name: 'basicConstraints', cA: false },
    { name: 'keyUsage', digitalSignature: true, keyEncipherment: true },
    { name: 'extKeyUsage', serverAuth: true, clientAuth: true },
    {
      name: 'subjectAltName',
      altNames: hosts.map((host) =>
        isIP(host) === 0 ? { type: DNS_NAME, value: host } : { type: IP_ADDRESS, ip: host },
      ),
    },
  ]);
  // OpenSSL computes the signature, because node-forge's RSA in JavaScript would block a running member's event loop.
  const signed = (): Buffer => Buffer.from(forge.asn1.toDer(certificate.tbsCertificate).getBytes(), 'binary');
  const signer = { sign: (): string => sign('sha256', signed(), privateKey).toString('binary') };
  certificate.sign({ ...forge.pki.privateKeyFromPem(privateKey), ...signer }, forge.md.sha256.create());
  return forge.pki.certificateToPem(certificate);
}
