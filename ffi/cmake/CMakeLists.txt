# FetchContent of a packed C library gives the same targets as find_package: @NAME@::cairnlog
# (shared) and @NAME@::static.

cmake_minimum_required(VERSION 4.4)

set(_cairnlog_targets @NAME@::cairnlog @NAME@::static)
if(NOT TARGET Threads::Threads)
  list(APPEND _cairnlog_targets Threads::Threads)
endif()
include("${CMAKE_CURRENT_LIST_DIR}/lib/cmake/@NAME@/@NAME@Config.cmake")
# Otherwise only this directory sees them.
set_target_properties(${_cairnlog_targets} PROPERTIES IMPORTED_GLOBAL TRUE)
