/** Collects the license texts of the packages whose code the build has bundled. */
import { readdir, readFile } from 'node:fs/promises';
import { posix, resolve } from 'node:path';

const PACKAGE_FOLDER = /^(?:.*\/)?node_modules\/(?:@[^/]+\/)?[^/]+/;
const LICENSE_FILE = /^(licen[cs]e|notice)(-\w+)?(\.md|\.txt)?$/i;
const LEADING_COMMENT = /^(?:"use strict";\n)?((?:\/\/.*\n)+)/;

/**
 * Returns the contents of `licenses.txt`. `inputs` are the files of the bundles, relative to `root`. Throws if one of their
 * packages has no license text.
 */
export async function licensesOf(root: string, inputs: readonly string[]): Promise<string> {
  const parts = ['The bundles of this package contain parts of other packages. These are their licenses.'];
  const packages = new Set(inputs.flatMap((file) => PACKAGE_FOLDER.exec(file) ?? []));
  for (const folder of [...packages].toSorted()) {
    const files = inputs.filter((file) => PACKAGE_FOLDER.exec(file)?.[0] === folder).toSorted();
    const manifest = await readFile(resolve(root, folder, 'package.json'), 'utf8');
    const { name, version, license } = JSON.parse(manifest) as Record<string, string>;
    let texts = await licenseFiles(root, folder, files);
    if (texts.length === 0) texts = await licenseHeaders(root, files);
    if (texts.length === 0)
      throw new Error(`${name} ${version} is bundled, but has no license text in a file or in a header of its code`);
    parts.push(`# ${name} ${version}: ${license}`, ...new Set(texts));
  }
  return `${parts.join('\n\n')}\n`;
}

/** Reads the license files in every folder from the package down to `files`, because a subfolder can have its own license. */
async function licenseFiles(root: string, packageFolder: string, files: readonly string[]): Promise<readonly string[]> {
  const folders = new Set([packageFolder]);
  for (const file of files) {
    for (let folder = posix.dirname(file); !folders.has(folder); folder = posix.dirname(folder)) folders.add(folder);
  }
  const texts: string[] = [];
  for (const folder of folders) {
    const names = (await readdir(resolve(root, folder))).filter((name) => LICENSE_FILE.test(name));
    for (const name of names) texts.push((await readFile(resolve(root, folder, name), 'utf8')).trim());
  }
  return texts.filter((text) => text !== '');
}

/** Reads the copyright comments with which `files` begin. `@bufbuild/protobuf` has its two licenses only there. */
async function licenseHeaders(root: string, files: readonly string[]): Promise<readonly string[]> {
  const sources = await Promise.all(files.map((file) => readFile(resolve(root, file), 'utf8')));
  return sources
    .map((code) => LEADING_COMMENT.exec(code)?.[1] ?? '')
    .filter((comment) => comment.includes('Copyright'))
    .map((comment) => comment.replaceAll(/^\/\/ ?/gm, '').trim());
}
