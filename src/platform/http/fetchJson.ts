/**
 * Fetches JSON from a URL. Rejects if none arrives within `limitMs`. JSON with an error status is
 * also returned.
 */
export async function fetchJson(url: URL, limitMs: number): Promise<unknown> {
  const response = await fetch(url, { signal: AbortSignal.timeout(limitMs) }).catch(
    (error: unknown) => {
      // The outer message only reports that the fetch failed.
      throw error instanceof TypeError && error.cause !== undefined ? error.cause : error
    }
  )
  const text = await response.text()
  try {
    return JSON.parse(text)
  } catch (error) {
    throw new Error(`${url.origin} responded with status ${response.status} and no JSON`, {
      cause: error
    })
  }
}
