/** Generates test certificates with openssl at run time, so that no checked-in certificate can expire. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

export interface IssueOptions {
  /** The common name. Default: the certificate's file name. */
  readonly cn?: string;
  /** The subject alternative names, in openssl syntax. Default: localhost and the loopback addresses. */
  readonly san?: string;
  /** The start and end of the validity period, in days from now. Defaults: -1 and 365. */
  readonly fromDays?: number;
  readonly toDays?: number;
  /** Whether to generate an RSA key instead of a P-256 key. */
  readonly isRsa?: boolean;
  /** The only extended key usage. Default: any usage. */
  readonly usage?: 'serverAuth' | 'clientAuth';
}

export interface Issued {
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: string;
  readonly key: string;
}

const LOCAL = 'DNS:localhost,IP:127.0.0.1,IP:::1';
const DAY_MS = 86_400_000;
const NEW_KEY = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes'];

const folders: string[] = [];
process.on('exit', () => {
  for (const folder of folders) rmSync(folder, { recursive: true, force: true });
});

/** A certificate authority. Its files are in a temporary directory that is removed when this process exits. */
export class Authority {
  readonly folder: string;
  readonly certFile: string;
  /** The certificate revocation list, which starts empty. */
  readonly crlFile: string;

  /** Creates a root CA, or an intermediate CA if `parent` is given. */
  constructor(name = 'authority', days = 3_650, parent?: Authority) {
    this.folder = mkdtempSync(join(tmpdir(), 'quorate-certificates-'));
    folders.push(this.folder);
    this.certFile = join(this.folder, 'ca.pem');
    this.crlFile = join(this.folder, 'crl.pem');
    mkdirSync(join(this.folder, 'issued'));
    writeFileSync(join(this.folder, 'index'), '');
    writeFileSync(join(this.folder, 'openssl.cnf'), configOf(this.folder));
    const issuer = parent === undefined ? [] : ['-CA', parent.certFile, '-CAkey', join(parent.folder, 'ca.key')];
    const files = ['-keyout', 'ca.key', '-out', 'ca.pem', ...issuer];
    this.#openssl('req', '-x509', ...NEW_KEY, ...files, '-subj', `/CN=${name}`, '-days', `${days}`);
    this.#publish();
  }

  get cert(): string {
    return readFileSync(this.certFile, 'utf8');
  }

  issue(
    name: string,
    { cn = name, san = LOCAL, fromDays = -1, toDays = 365, isRsa = false, usage }: IssueOptions = {},
  ): Issued {
    const [certFile, keyFile, request] = [`${name}.pem`, `${name}.key`, `${name}.csr`];
    const names = ['-subj', `/CN=${cn}`, '-addext', `subjectAltName=${san}`];
    if (usage !== undefined) names.push('-addext', `extendedKeyUsage=${usage}`);
    const newKey = isRsa ? ['-newkey', 'rsa:2048', '-nodes'] : NEW_KEY;
    this.#openssl('req', '-new', ...newKey, '-keyout', keyFile, '-out', request, ...names);
    const dates = ['-startdate', dateIn(fromDays), '-enddate', dateIn(toDays)];
    this.#openssl('ca', '-batch', '-notext', '-in', request, '-out', certFile, ...dates);
    const paths = { certFile: join(this.folder, certFile), keyFile: join(this.folder, keyFile) };
    return { ...paths, cert: readFileSync(paths.certFile, 'utf8'), key: readFileSync(paths.keyFile, 'utf8') };
  }

  /** Adds the certificate to the revocation list in `crlFile`. */
  revoke({ certFile }: Pick<Issued, 'certFile'>): void {
    this.#openssl('ca', '-revoke', certFile);
    this.#publish();
  }

  #publish(): void {
    this.#openssl('ca', '-gencrl', '-out', 'crl.pem');
  }

  #openssl(...args: readonly string[]): void {
    execFileSync('openssl', [...args, '-config', 'openssl.cnf'], { cwd: this.folder, stdio: 'pipe' });
  }
}

function dateIn(days: number): string {
  return new Date(Date.now() + days * DAY_MS).toISOString().replace(/\.\d+|[-:T]/g, '');
}

function configOf(folder: string): string {
  return `
[req]
distinguished_name = names
x509_extensions = authority
[names]
[authority]
basicConstraints = critical,CA:TRUE
subjectKeyIdentifier = hash
[ca]
default_ca = own
[own]
database = ${folder}/index
new_certs_dir = ${folder}/issued
rand_serial = yes
certificate = ${folder}/ca.pem
private_key = ${folder}/ca.key
default_md = sha256
default_crl_days = 30
policy = any
copy_extensions = copy
unique_subject = no
[any]
commonName = supplied
`;
}
