import Foundation
internal import ThrongFFI

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

// Attachments. `progress` gets the bytes transferred and the total.
extension Client {
    /// Uploads a file, to attach it to one message of this channel. Cancelling the task ends the transfer.
    public func upload(
        _ file: URL, mediaType: String, group: String, channel: String,
        progress: @Sendable (UInt64, UInt64) -> Void = { _, _ in }
    ) async throws -> Attachment {
        let (id, size) = (UInt64.random(in: 1...UInt64.max), try FileHandle(forReadingFrom: file).seekToEnd())
        var failure = transferFailed("the store has not kept the file")
        var reported: UInt64 = 0
        for attempt in 0...putsMax {
            // The cluster decides whether the file has arrived, because the response to a PUT can be lost.
            let target = try await prepareUpload(id, size: size, mediaType: mediaType, group: group, channel: channel)
            guard let target else {
                return Attachment(id: id, name: file.lastPathComponent, mediaType: mediaType, size: size)
            }
            guard attempt < putsMax else { break }
            do {
                try await put(file, size: size, to: target.url, headers: target.headers) { done in
                    reported = max(reported, done)
                    progress(reported, size)
                }
            } catch let error as ThrongError {
                failure = error
            }
        }
        throw failure
    }

    /// Saves an attachment or a thumbnail. A failed or cancelled download leaves `file` as it was.
    public func download(
        _ id: UInt64, of message: Position, group: String, channel: String, to file: URL,
        progress: @Sendable (UInt64, UInt64) -> Void = { _, _ in }
    ) async throws {
        try await save(id, of: fileURLs(of: message, group: group, channel: channel), to: file, progress: progress)
    }

    /// Saves a file of ``reportedFileURLs(of:group:channel:)``, like any other download.
    public func downloadReported(
        _ id: UInt64, of message: Position, group: String, channel: String, to file: URL,
        progress: @Sendable (UInt64, UInt64) -> Void = { _, _ in }
    ) async throws {
        let urls = try await reportedFileURLs(of: message, group: group, channel: channel)
        try await save(id, of: urls, to: file, progress: progress)
    }

    private func save(
        _ id: UInt64, of files: FileURLs, to file: URL, progress: @Sendable (UInt64, UInt64) -> Void
    ) async throws {
        guard let url = files.urls[id] else {
            throw ThrongError(code: "target_unknown", "the message has no such file")
        }
        let partial = file.deletingLastPathComponent().appendingPathComponent(".\(UUID().uuidString).part")
        defer { try? FileManager.default.removeItem(at: partial) }
        var request = URLRequest(url: url)
        request.setValue("identity", forHTTPHeaderField: "Accept-Encoding")
        try await transfers.run(session.downloadTask(with: request), to: partial) { progress($0, $1) }
        guard rename(partial.path, file.path) == 0 else { throw ThrongError(code: "local", "cannot replace \(file)") }
    }

    /// Starts an upload under a random `id`. Repeat it after the `PUT`: `nil` means that the file is stored.
    public func prepareUpload(
        _ id: UInt64, size: UInt64, mediaType: String, group: String, channel: String
    ) async throws -> UploadURL? {
        let reply = try await submit(.prepareUpload(id: id, size: size, mediaType: mediaType), group, channel)
        guard case .foundUpload(let url, let headers, let expiresInMs) = reply else { return nil }
        return UploadURL(url: try httpURL(url), headers: headers, expiresInMs: expiresInMs)
    }

    /// Returns short-lived download URLs for a message's attachments and thumbnails.
    public func fileURLs(of message: Position, group: String, channel: String) async throws -> FileURLs {
        try await readFiles(group, channel, message, reported: false)
    }

    /// Returns URLs for the files that a message's open report keeps, even after a recall. Needs `delete_messages`.
    public func reportedFileURLs(of message: Position, group: String, channel: String) async throws -> FileURLs {
        try await readFiles(group, channel, message, reported: true)
    }

    private func readFiles(
        _ group: String, _ channel: String, _ message: Position, reported: Bool
    ) async throws -> FileURLs {
        let reply = try await submit(.readFiles(reported: reported), group, channel, message)
        guard case .foundFiles(let urls, let expiresInMs) = reply else { throw ThrongError.unexpected }
        return FileURLs(urls: try urls.mapValues(httpURL), expiresInMs: expiresInMs)
    }
}

/// Performs the outbox's uploads until the client is closed or released. Retries and order are the library's.
func runUploads(_ uploads: Uploads) {
    Task.detached {
        while let upload = await uploads.next() {
            let transfer = Task {
                let request = upload.request()
                do {
                    let (file, url) = (URL(fileURLWithPath: request.path), try httpURL(request.url))
                    try await put(file, size: request.size, to: url, headers: request.headers) {
                        upload.progress(sent: $0)
                    }
                    upload.finish(error: nil)
                } catch {
                    upload.finish(error: error.localizedDescription)
                }
            }
            Task {
                await upload.ended()
                transfer.cancel()
            }
        }
    }
}

/// Makes one attempt to upload a file.
private func put(_ file: URL, size: UInt64, to url: URL, headers: [String: String], progress: (UInt64) -> Void)
    async throws
{
    var request = URLRequest(url: url)
    request.httpMethod = "PUT"
    request.allHTTPHeaderFields = headers
    // A stream, because on Linux the end of a paused upload from a file can trap.
    request.httpBodyStream = InputStream(url: file)
    request.setValue(String(size), forHTTPHeaderField: "Content-Length")
    #if canImport(FoundationNetworking)
        // A blank value stops libcurl from sending the stream in chunks, which stores refuse.
        request.setValue(" ", forHTTPHeaderField: "Transfer-Encoding")
        // A suspended client must not leave an idle socket. Apple's systems reserve this header and manage their own.
        request.setValue("close", forHTTPHeaderField: "Connection")
    #endif
    try await transfers.run(session.dataTask(with: request)) { done, _ in progress(done) }
}

private let putsMax = 3
private let transfers = Transfers()

/// Caches nothing on disk, and fails a transfer that stalls for a minute.
private let session = URLSession(configuration: .ephemeral, delegate: transfers, delegateQueue: nil)

private func transferFailed(_ reason: String) -> ThrongError {
    let message = "the transfer has failed: \(reason)"
    return ThrongError(message: message, code: "transfer_failed", isTemporary: true, outcomeUnknown: false)
}

private func httpURL(_ text: String) throws -> URL {
    if let url = URL(string: text), url.scheme == "http" || url.scheme == "https" { return url }
    throw transferFailed("the URL is not HTTP")
}

/// The delegate of all requests, because FoundationNetworking ignores that of a task.
private final class Transfers: NSObject, URLSessionDownloadDelegate, @unchecked Sendable {
    typealias Steps = AsyncThrowingStream<(Int64, Int64), any Error>
    private let running = Locked<[Int: (steps: Steps.Continuation, destination: URL?)]>([:])

    func run(_ task: URLSessionTask, to destination: URL? = nil, progress: (UInt64, UInt64) -> Void) async throws {
        let (steps, continuation) = Steps.makeStream(bufferingPolicy: .bufferingNewest(1))
        running.withLock { $0[task.taskIdentifier] = (continuation, destination) }
        defer { running.withLock { $0[task.taskIdentifier] = nil } }
        task.resume()
        for try await (done, total) in steps { progress(UInt64(done), UInt64(max(done, total))) }
        if Task.isCancelled { task.cancel() }
        try Task.checkCancellation()
    }

    private func stream(of task: URLSessionTask) -> Steps.Continuation? {
        running.withLock { $0[task.taskIdentifier]?.steps }
    }

    func urlSession(
        _: URLSession, task: URLSessionTask, didSendBodyData: Int64, totalBytesSent: Int64,
        totalBytesExpectedToSend: Int64
    ) {
        stream(of: task)?.yield((totalBytesSent, totalBytesExpectedToSend))
    }

    func urlSession(
        _: URLSession, downloadTask: URLSessionDownloadTask, didWriteData: Int64, totalBytesWritten: Int64,
        totalBytesExpectedToWrite: Int64
    ) {
        stream(of: downloadTask)?.yield((totalBytesWritten, totalBytesExpectedToWrite))
    }

    func urlSession(_: URLSession, downloadTask: URLSessionDownloadTask, didFinishDownloadingTo location: URL) {
        // Under the lock, so that a download that ends during its cancellation leaves no file.
        running.withLock { all in
            guard let transfer = all[downloadTask.taskIdentifier], let url = transfer.destination else { return }
            do { try FileManager.default.moveItem(at: location, to: url) } catch {
                transfer.steps.finish(throwing: error)
            }
        }
    }

    func urlSession(
        _: URLSession, task: URLSessionTask, willPerformHTTPRedirection: HTTPURLResponse, newRequest: URLRequest,
        completionHandler: @escaping (URLRequest?) -> Void
    ) {
        completionHandler(nil)
    }

    func urlSession(_: URLSession, task: URLSessionTask, didCompleteWithError error: (any Error)?) {
        let status = (task.response as? HTTPURLResponse)?.statusCode ?? 0
        let reason = error?.localizedDescription ?? (status == 200 ? nil : "the store has answered \(status)")
        stream(of: task)?.finish(throwing: reason.map(transferFailed))
    }
}
