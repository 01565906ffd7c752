/**
 * Builds and validates the TLS settings of the client and peer ports. It reads the certificate files, so that a bad
 * file is reported as a configuration error and does not fail the start later.
 */
import { join } from 'node:path';
import { type EndpointUrl, isSecure } from '../lib/endpoint-url.ts';
import { cipherList } from '../tls/cipher-suites.ts';
import { CertificateError, readCredentials, readRevokedSerials, type TlsFile } from '../tls/credentials.ts';
import { dialSettings, hasTls, type TlsSettings } from '../tls/tls-settings.ts';
import type { OptionName, OptionValues } from './config-options.ts';

export type Problem = readonly [name: OptionName, text: string];

/** Maps each TLS setting of the client port to its option. etcd's option names follow no pattern. */
export const clientTlsOptions = {
  certFile: 'cert-file',
  keyFile: 'key-file',
  trustedCaFile: 'trusted-ca-file',
  crlFile: 'client-crl-file',
  requiresCert: 'client-cert-auth',
  allowedCns: 'client-cert-allowed-cn',
  allowedHostnames: 'client-cert-allowed-hostname',
  isSelfSigned: 'auto-tls',
  /** Where self-signed certificates are stored, relative to the data directory. etcd uses the same path. */
  selfSignedDir: 'fixtures/client',
} as const satisfies Readonly<Record<TlsFile, OptionName>> & Readonly<Record<string, string>>;

export const peerTlsOptions = {
  certFile: 'peer-cert-file',
  keyFile: 'peer-key-file',
  trustedCaFile: 'peer-trusted-ca-file',
  crlFile: 'peer-crl-file',
  requiresCert: 'peer-client-cert-auth',
  allowedCns: 'peer-cert-allowed-cn',
  allowedHostnames: 'peer-cert-allowed-hostname',
  isSelfSigned: 'peer-auto-tls',
  selfSignedDir: 'fixtures/peer',
} as const satisfies Readonly<Record<TlsFile, OptionName>> & Readonly<Record<string, string>>;

const dialOptions = { ...peerTlsOptions, certFile: 'peer-client-cert-file', keyFile: 'peer-client-key-file' } as const;

type PortOptions = typeof clientTlsOptions | typeof peerTlsOptions;

const versions = { '': 'TLSv1.3', 'tls1.2': 'TLSv1.2', 'tls1.3': 'TLSv1.3' } as const;

export function tlsSettings(values: OptionValues, options: PortOptions): TlsSettings {
  const isSelfSigned = values[options.isSelfSigned] && values[options.certFile] === '';
  const own = (file: string): string => join(values['data-dir'], options.selfSignedDir, file);
  const trustedCaFile = values[options.trustedCaFile];
  const dialing = { certFile: values[dialOptions.certFile], keyFile: values[dialOptions.keyFile] };
  return {
    ...(options === peerTlsOptions && dialing.certFile !== '' && { dialing }),
    certFile: isSelfSigned ? own('cert.pem') : values[options.certFile],
    keyFile: isSelfSigned ? own('key.pem') : values[options.keyFile],
    trustedCaFile,
    crlFile: values[options.crlFile],
    // As in etcd, setting a trusted CA makes client certificates mandatory.
    requiresCallerCert: values[options.requiresCert] || trustedCaFile !== '',
    allowedCns: values[options.allowedCns],
    allowedHostnames: values[options.allowedHostnames],
    isSelfSigned,
    minVersion: versions[values['tls-min-version']],
    maxVersion: versions[values['tls-max-version']],
    ciphers: cipherList(values['cipher-suites']),
  };
}

export function tlsProblems(values: OptionValues): Problem[] {
  const problems: Problem[] = [];
  if (versions[values['tls-min-version']] > versions[values['tls-max-version']])
    problems.push(['tls-max-version', 'is older than tls-min-version']);
  const clientUrls = [...values['listen-client-urls'], ...values['listen-client-http-urls']];
  const ofPeers = portProblems(values, peerTlsOptions, values['listen-peer-urls']);
  return [
    ...problems,
    ...portProblems(values, clientTlsOptions, clientUrls),
    ...(ofPeers.length > 0 ? ofPeers : dialProblems(values)),
  ];
}

function dialProblems(values: OptionValues): Problem[] {
  const unpaired = unpairedFiles(values, dialOptions);
  const settings = dialSettings({ ...tlsSettings(values, peerTlsOptions), crlFile: '' });
  return unpaired.length > 0 || settings === undefined ? unpaired : unusableFiles(settings, dialOptions);
}

function unpairedFiles(values: OptionValues, { certFile, keyFile }: PortOptions | typeof dialOptions): Problem[] {
  if (values[certFile] === '' && values[keyFile] !== '') return [[certFile, `is needed with ${keyFile}`]];
  return values[certFile] !== '' && values[keyFile] === '' ? [[keyFile, `is needed with ${certFile}`]] : [];
}

function portProblems(values: OptionValues, options: PortOptions, urls: readonly EndpointUrl[]): Problem[] {
  const { certFile, allowedCns, allowedHostnames, isSelfSigned } = options;
  const unpaired = unpairedFiles(values, options);
  if (unpaired.length > 0) return unpaired;
  if (values[allowedCns].length > 0 && values[allowedHostnames].length > 0)
    return [[allowedHostnames, `cannot be combined with ${allowedCns}`]];
  const unenforced = unenforcedRestrictions(values, options, urls);
  if (unenforced.length > 0) return unenforced;
  const settings = tlsSettings(values, options);
  if (settings.isSelfSigned) {
    return values['data-dir'] === ':memory:' ? [[isSelfSigned, 'needs a data directory on a disk']] : [];
  }
  // The metrics port has the TLS settings of the client port.
  const secure = [...urls, ...(options === clientTlsOptions ? values['listen-metrics-urls'] : [])].find(isSecure);
  if (secure !== undefined && settings.certFile === '')
    return [[certFile, `is missing: ${secure.url} needs a certificate, or ${isSelfSigned}`]];
  // The peer certificate files are also used for outgoing connections, even if this member listens without TLS.
  const isInUse = secure !== undefined || (options === peerTlsOptions && hasTls(settings));
  return isInUse ? unusableFiles(settings, options) : [];
}

/** Refuses each restriction on remote certificates that would leave the port open: it needs TLS and a CA. */
function unenforcedRestrictions(values: OptionValues, options: PortOptions, urls: readonly EndpointUrl[]): Problem[] {
  const { trustedCaFile, requiresCert, crlFile, allowedCns, allowedHostnames } = options;
  const restrictions: OptionName[] = [
    ...(values[requiresCert] ? [requiresCert] : []),
    ...[trustedCaFile, crlFile, allowedCns, allowedHostnames].filter((name) => values[name].length > 0),
  ];
  if (urls.some(isSecure)) {
    if (values[trustedCaFile] !== '') return [];
    const advice = `Set ${trustedCaFile} to the CA that signs the accepted certificates, or remove this option`;
    const effect = values[requiresCert] ? 'every public CA is trusted' : 'no certificate is required';
    return restrictions.map((name) => [name, `needs a CA: without one, ${effect}. ${advice}`]);
  }
  // During the migration to TLS, a member that still listens on http uses its peer settings to dial the others.
  if (options === peerTlsOptions || urls.length === 0) return [];
  const advice = 'Use https in listen-client-urls, or remove this option';
  return restrictions.map((name) => [name, `has no effect, because no client URL uses TLS. ${advice}`]);
}

function unusableFiles(settings: TlsSettings, options: Readonly<Record<TlsFile, OptionName>>): Problem[] {
  try {
    readCredentials(settings);
    readRevokedSerials(settings);
    return [];
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    return [[options[error.file], error.message]];
  }
}

interface Listening {
  readonly clientTls: TlsSettings;
  readonly peerTls: TlsSettings;
  readonly listenClientUrls: readonly EndpointUrl[];
  readonly listenClientHttpUrls?: readonly EndpointUrl[];
  readonly listenMetricsUrls: readonly EndpointUrl[];
  readonly listenPeerUrls: readonly EndpointUrl[];
}

/** Returns a warning for the TLS settings of each port that listens only without TLS. */
export function unusedTlsWarnings(config: Listening): string[] {
  const { clientTls, peerTls, listenClientUrls, listenClientHttpUrls = [], listenMetricsUrls, listenPeerUrls } = config;
  const warn = (what: string, settings: TlsSettings, urls: readonly EndpointUrl[]): string[] => {
    const { certFile, requiresCallerCert, crlFile, allowedCns, allowedHostnames } = settings;
    const isLimited = [crlFile, allowedCns, allowedHostnames].some(({ length }) => length > 0);
    if (urls.length === 0 || urls.some(isSecure)) return [];
    if (certFile === '' && !requiresCallerCert && !isLimited) return [];
    const idle = certFile === '' ? 'certificates are not checked on' : `${certFile} is not used for`;
    return [`${idle} ${what}: no listen URL uses https`];
  };
  return [
    ...warn('client connections', clientTls, [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls]),
    ...warn('peer connections', peerTls, listenPeerUrls),
  ];
}
