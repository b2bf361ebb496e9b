/** A port with some methods replaced; everything else goes to the port itself. */
export function overriding<T extends object>(port: T, methods: Partial<T>): T {
  return new Proxy(port, {
    get: (_, key): unknown => {
      const value: unknown = Reflect.get(Object.hasOwn(methods, key) ? methods : port, key)
      return typeof value === 'function' ? (value.bind(port) as unknown) : value
    },
  })
}
