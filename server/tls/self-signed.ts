/** Generates the self-signed certificates of `--auto-tls` and `--peer-auto-tls`, which give encryption without a CA. */
import { generateKeyPair, randomBytes } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { expiryOf, readCredentials } from './credentials.js';
import type { TlsSettings } from './tls-settings.js';

export interface SelfSignedOptions {
  /** The DNS names and IP addresses to put in the certificate. */
  readonly hosts: readonly string[];
  readonly validYears: number;
  readonly wallTime: number;
}

const YEAR_MS = 365 * 86_400_000;
const DNS_NAME = 2;
const IP_ADDRESS = 7;

/** Generates a certificate and key, unless usable, unexpired files exist. Returns true if it generated them. */
export async function ensureSelfSigned(settings: TlsSettings, options: SelfSignedOptions): Promise<boolean> {
  if (isUsable(settings, options.wallTime)) return false;
  const { cert, key } = await selfSigned(options);
  await mkdir(dirname(settings.certFile), { recursive: true, mode: 0o700 });
  await writeFile(settings.keyFile, key, { mode: 0o600 });
  await writeFile(settings.certFile, cert, { mode: 0o600 });
  return true;
}

function isUsable(settings: TlsSettings, wallTime: number): boolean {
  try {
    const { certificate } = readCredentials(settings);
    return certificate !== undefined && expiryOf(certificate) > wallTime;
  } catch {
    return false;
  }
}

async function selfSigned({ hosts, validYears, wallTime }: SelfSignedOptions) {
  const { publicKey, privateKey } = await promisify(generateKeyPair)('rsa', {
    modulusLength: 2048,
    publicKeyEncoding: { type: 'spki', format: 'pem' },
    privateKeyEncoding: { type: 'pkcs8', format: 'pem' },
  });
  // Loaded lazily: node-forge is slow to load and is needed only here.
  const { default: forge } = await import('node-forge');
  const certificate = forge.pki.createCertificate();
  certificate.publicKey = forge.pki.publicKeyFromPem(publicKey);
  // The leading 01 keeps the DER integer positive.
  certificate.serialNumber = `01${randomBytes(15).toString('hex')}`;
  certificate.validity.notBefore = new Date(wallTime);
  certificate.validity.notAfter = new Date(wallTime + validYears * YEAR_MS);
  const name = [{ name: 'organizationName', value: 'quorate' }];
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
  certificate.sign(forge.pki.privateKeyFromPem(privateKey), forge.md.sha256.create());
  return { cert: forge.pki.certificateToPem(certificate), key: privateKey };
}
