/** Parses the output of helm and kustomize. */
import { parseAllDocuments } from 'yaml';
import type { Manifest } from './kubernetes-tools.ts';
import type { KubernetesObject } from './manifest-rules.ts';

export type Rendered = KubernetesObject & Manifest;

/** Parses YAML 1.1, as Kubernetes does: 0440 is an octal number. Throws on invalid YAML, such as a duplicate key. */
export function objectsIn(text = ''): Rendered[] {
  return parseAllDocuments(text, { version: '1.1' }).map((document) => {
    const [error] = document.errors;
    if (error !== undefined) throw error;
    return document.toJS();
  });
}
