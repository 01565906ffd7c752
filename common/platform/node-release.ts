/** The exit code of both commands for an invalid configuration. */
const USAGE_EXIT_CODE = 2;

/** Ends a command on a Node.js release that `engines` excludes. npm only warns of that release during the installation. */
export function refuseOldNode(command: string): void {
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  if (major > 26 || (major === 26 && minor >= 1)) return;
  process.stderr.write(`${command} needs Node.js 26.1 or newer, and this is ${process.versions.node}\n`);
  process.exit(USAGE_EXIT_CODE);
}
