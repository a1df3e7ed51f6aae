import Foundation
internal import ThrongFFI

/// A file of a message. Dimensions and duration are 0 if unknown.
public struct Attachment: Hashable, Sendable {
    public let id: UInt64
    public var name: String
    public let mediaType: String
    public let size: UInt64
    public var width: UInt32 = 0
    public var height: UInt32 = 0
    public var durationMs: UInt64 = 0
    /// The id of another upload with a small picture of this file.
    public var thumbnail: UInt64?

    /// Describes a stored upload.
    public init(id: UInt64, name: String, mediaType: String, size: UInt64) {
        (self.id, self.name, self.mediaType, self.size) = (id, name, mediaType, size)
    }

    init(_ native: ThrongFFI.Attachment) {
        self.init(id: native.id, name: native.name, mediaType: native.mediaType, size: native.size)
        (width, height, durationMs, thumbnail) = (native.width, native.height, native.durationMs, native.thumbnail)
    }

    var native: ThrongFFI.Attachment {
        ThrongFFI.Attachment(
            id: id, name: name, mediaType: mediaType, size: size, width: width, height: height, durationMs: durationMs,
            thumbnail: thumbnail)
    }
}

/// Where to `PUT` a file, with these headers and its size as `Content-Length`.
public struct UploadURL: Sendable {
    public let url: URL
    public let headers: [String: String]
    public let expiresInMs: UInt32
}

/// Where to `GET` the files and thumbnails of a message, by id.
public struct FileURLs: Sendable {
    public let urls: [UInt64: URL]
    public let expiresInMs: UInt32
}
