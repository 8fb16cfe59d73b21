/** Returns an environment variable; undefined if it is not set. */
export function environment(name: string): string | undefined {
  return process.env[name]
}

/** Sets an environment variable that configures a library, unless the operator has set it. */
export function setEnvironmentDefault(name: string, value: string): void {
  process.env[name] ??= value
}
