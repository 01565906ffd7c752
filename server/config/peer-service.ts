/**
 * Implements `--peer-service`. All pods of a StatefulSet start with the same flags, whatever the replica count. The
 * initial members and their URLs are derived from the pod names and the headless Service.
 */
import { type EndpointUrl, endpointUrl, schemeOf } from '../lib/endpoint-url.ts';
import type { OptionValues } from './config-options.ts';

/** Splits a pod name such as "quorate-2" into its prefix and ordinal. Returns undefined if it has no ordinal. */
export function parsePodName(name: string): { readonly base: string; readonly number: number } | undefined {
  const match = /^(.+-)(\d{1,4})$/.exec(name);
  return match === null ? undefined : { base: match[1] ?? '', number: Number(match[2]) };
}

/** Bootstrap checks at most this many pods for former members. Larger Raft clusters are slow, and so are rare. */
const MEMBERS_MAX = 9;

function initialOrdinals(values: OptionValues): readonly number[] {
  return Array.from({ length: values['bootstrap-size'] }, (_, place) => values['bootstrap-start'] + place);
}

/**
 * Returns the peer URLs of the StatefulSet pods whose ordinals come after those of the initial members, whether or not
 * the pods exist. Empty unless this is an initial member.
 */
export function laterPeerUrls(values: OptionValues): readonly EndpointUrl[] {
  const own = parsePodName(values.name);
  const initial = initialOrdinals(values);
  if (values['peer-service'] === '' || own === undefined || !initial.includes(own.number)) return [];
  const first = values['bootstrap-start'] + initial.length;
  return Array.from({ length: MEMBERS_MAX - initial.length }, (_, place) =>
    urlOf(`${own.base}${first + place}`, values, values['listen-peer-urls']),
  );
}

/** Returns `values` with the bootstrap options and advertised URLs that `--peer-service` implies. */
export function withPeerService(values: OptionValues): OptionValues {
  const service = values['peer-service'];
  const own = parsePodName(values.name);
  if (service === '' || own === undefined) return values;
  const peerOf = (name: string) => ({ name, endpoint: urlOf(name, values, values['listen-peer-urls']) });
  const numbers = initialOrdinals(values);
  const initial = numbers.map((number) => peerOf(`${own.base}${number}`));
  const isInitial = numbers.includes(own.number);
  const advertised = values['advertise-client-urls'];
  return {
    ...values,
    'initial-cluster': isInitial ? initial : [...initial, peerOf(values.name)],
    'initial-advertise-peer-urls': [peerOf(values.name).endpoint],
    // An explicit URL wins: clients may be outside Kubernetes, where the Service name does not resolve.
    'advertise-client-urls': advertised.length > 0 ? advertised : [qualifiedClientUrl(values)],
    'initial-cluster-state': isInitial ? values['initial-cluster-state'] : 'existing',
  };
}

/** Returns the derived client URL without `--advertise-client-domain`. Empty if that option has no effect. */
export function shortClientUrls(values: OptionValues): readonly EndpointUrl[] {
  if (values['advertise-client-domain'] === '' || values['advertise-client-urls'].length > 0) return [];
  return [urlOf(values.name, values, values['listen-client-urls'])];
}

function qualifiedClientUrl(values: OptionValues): EndpointUrl {
  const short = urlOf(values.name, values, values['listen-client-urls']);
  const domain = values['advertise-client-domain'];
  return domain === '' ? short : endpointUrl(`${short.host}.${domain}`, short.port, schemeOf(short));
}

/** Returns the URL of pod `name`, assuming that all pods listen with this member's scheme and port. */
function urlOf(name: string, values: OptionValues, listening: readonly EndpointUrl[]): EndpointUrl {
  const first = listening.find(({ path }) => path === undefined);
  return endpointUrl(`${name}.${values['peer-service']}`, first?.port ?? 0, schemeOf(first ?? { url: '' }));
}
