// The scenario driver, which maps JSON lines to the SDK's public methods; see docs/develop/sdk-scenario.md.
import Foundation
import Throng

let cluster = try Arguments(json: Data(contentsOf: URL(fileURLWithPath: CommandLine.arguments[1])))
let environment = ProcessInfo.processInfo.environment
let token = CommandLine.arguments[3]
let driver: Driver
do {
    let (edges, ca): ([String], URL) = (cluster.required("edges"), URL(fileURLWithPath: cluster.required("ca_cert")))
    let user = CommandLine.arguments[2]
    if let store = environment["THRONG_PHONE"] {
        setLogHandler(level: .debug) { emit(["event": "log", "level": $0.level.rawValue, "message": $0.message]) }
        let client = try await Client.open(
            edges: edges, device: user, store: URL(fileURLWithPath: store), user: user, caBytes: Data(contentsOf: ca),
            inBackground: true, readOnly: environment["THRONG_READ_ONLY"] == "1"
        ) { token }
        driver = Driver(client: client)
    } else {
        let usesSystemCAs = environment["THRONG_SYSTEM_CA"] == "1"
        driver = Driver(client: try Client(edges: edges, ca: usesSystemCAs ? nil : ca, device: user) { token })
        try await driver.client.opened()
    }
} catch {
    emit(failure(error))
    exit(1)
}
emit(["ready": true])
while let line = readLine() {
    do {
        emit(["ok": try await driver.perform(Arguments(json: Data(line.utf8)))])
    } catch {
        emit(failure(error))
    }
}
await driver.client.close()
