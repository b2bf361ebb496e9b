/** The cluster or the API server cannot serve a request now, through no fault of the Database. */
export class TemporaryError extends Error {}
