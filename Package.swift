// swift-tools-version: 6.0
// The Swift SDK for a git URL, for which SwiftPM reads only the root. It mirrors clients/swift/Package.swift, except
// that the native library is never part of the package: the application provides libthrong_ffi.
import PackageDescription

let package = Package(
  name: "Throng",
  platforms: [.iOS(.v15), .macOS(.v12)],
  products: [.library(name: "Throng", targets: ["Throng"])],
  targets: [
    .target(
      name: "Throng", dependencies: ["ThrongFFI"], path: "clients/swift/Sources/Throng",
      swiftSettings: [.enableUpcomingFeature("NonisolatedNonsendingByDefault")]),
    .target(
      name: "ThrongFFI", dependencies: ["throng_ffi"], path: "clients/swift/Sources/ThrongFFI",
      resources: [.copy("PrivacyInfo.xcprivacy")], swiftSettings: [.swiftLanguageMode(.v5)],
      linkerSettings: [.linkedFramework("Security", .when(platforms: [.iOS, .macOS]))]),
    .systemLibrary(name: "throng_ffi", path: "clients/swift/Sources/throng_ffi"),
  ]
)
