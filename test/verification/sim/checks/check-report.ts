/** Reports a violation of the named check. It does not throw: the world keeps the first report and stops the run. */
export type Report = (checker: string, message: string) => void;
